name: c1
personality: 2012r2
networks: {management: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
quorum: {witness: {share: witness}}
san: {luns: [{name: data, size: 256MiB, use: volume}]}
vms: {vm1: {memory: 8MiB, node: node1, disk: 8MiB}}
