/**
 * The API versions in which nodes send requests to each other. A node of an earlier release must
 * know them, so they do not follow the versions that clients get.
 *
 * If each link negotiated its versions, a new field would work or fail depending on which node is
 * the controller. If a node forwarded its client's bytes, as Kafka does, it could advertise only
 * the versions that the present controller knows.
 */

export type PeerVersions = Readonly<Record<number, Readonly<Record<string, number>>>>

/**
 * The versions that apply from each level of `odradek.version`. An API that is not listed is sent
 * in version 0. Never change a level that has been released; add the next level instead.
 */
export const PEER_VERSIONS: PeerVersions = {
  0: {
    Produce: 13,
    Fetch: 18,
    ListOffsets: 11,
    Metadata: 13,
    OffsetCommit: 10,
    OffsetFetch: 10,
    FindCoordinator: 6,
    JoinGroup: 9,
    Heartbeat: 4,
    LeaveGroup: 5,
    SyncGroup: 5,
    DescribeGroups: 6,
    ListGroups: 5,
    SaslHandshake: 1,
    ApiVersions: 4,
    CreateTopics: 7,
    DeleteTopics: 6,
    DeleteRecords: 2,
    InitProducerId: 5,
    OffsetForLeaderEpoch: 4,
    AddPartitionsToTxn: 5,
    AddOffsetsToTxn: 4,
    EndTxn: 5,
    WriteTxnMarkers: 2,
    TxnOffsetCommit: 5,
    DescribeAcls: 3,
    CreateAcls: 3,
    DeleteAcls: 3,
    DescribeConfigs: 4,
    AlterConfigs: 2,
    AlterReplicaLogDirs: 2,
    DescribeLogDirs: 5,
    SaslAuthenticate: 2,
    CreatePartitions: 3,
    CreateDelegationToken: 3,
    RenewDelegationToken: 2,
    ExpireDelegationToken: 2,
    DescribeDelegationToken: 3,
    DeleteGroups: 2,
    ElectLeaders: 2,
    IncrementalAlterConfigs: 1,
    AlterPartitionReassignments: 1,
    DescribeClientQuotas: 1,
    AlterClientQuotas: 1,
    DescribeQuorum: 2,
    AlterPartition: 3,
    UpdateFeatures: 2,
    DescribeCluster: 2,
    BrokerRegistration: 4,
    BrokerHeartbeat: 2,
    ListTransactions: 2,
    ConsumerGroupHeartbeat: 1,
    ConsumerGroupDescribe: 1,
    ListConfigResources: 1,
    ShareGroupHeartbeat: 1,
    ShareGroupDescribe: 1,
    ShareFetch: 2,
    ShareAcknowledge: 2,
    AddRaftVoter: 1,
    DescribeShareGroupOffsets: 1,
  },
}

/** Returns the version of an API that all nodes know in a cluster at this level. */
export function peerVersionOf(name: string, level: number, table = PEER_VERSIONS): number {
  return table[level]?.[name] ?? (level > 0 ? peerVersionOf(name, level - 1, table) : 0)
}
