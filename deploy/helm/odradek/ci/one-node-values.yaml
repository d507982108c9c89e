# A single node, with replication factor 1.
nodes: 1
voters: 1
podDisruptionBudget: false
storage:
  size: 1Gi
