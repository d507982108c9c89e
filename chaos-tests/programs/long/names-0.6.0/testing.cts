export type {
  TestCluster,
  TestClusterOptions,
  TestNode,
  TestTopic,
  startCluster,
} from 'odradek/testing'
