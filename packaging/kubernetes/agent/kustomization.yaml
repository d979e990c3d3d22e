apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: roster
resources:
  - rbac.yaml
  - deployment.yaml
images:
  - name: roster
    newName: registry.example.org/roster
    newTag: 0.6.0
configMapGenerator:
  - name: roster-agent
    literals:
      # Must be unique among the Kubernetes clusters and hosts that share a store.
      - CLUSTER_NAME=east
      - ETCDCTL_ENDPOINTS=https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379
      # From the Secret roster-agent-tls. Remove these three for a store without TLS.
      - ETCDCTL_CACERT=/etc/roster/tls/ca.pem
      - ETCDCTL_CERT=/etc/roster/tls/cert.pem
      - ETCDCTL_KEY=/etc/roster/tls/key.pem
