# External clients through node ports, and a fourth node that is not a voter.
nodes: 4
external:
  enabled: true
  type: NodePort
  port: 9094
  nodePorts: [31090, 31091, 31092, 31093]
  hosts:
    - kafka-1.example.com:31090
    - kafka-2.example.com:31091
    - kafka-3.example.com:31092
    - kafka-4.example.com:31093
tolerations:
  - { key: dedicated, operator: Equal, value: odradek, effect: NoSchedule }
nodeSelector:
  disk: ssd
