export type {
  TestCluster,
  TestClusterOptions,
  TestNode,
  startCluster,
} from 'odradek/testing'
