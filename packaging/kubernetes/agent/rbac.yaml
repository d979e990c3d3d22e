# The agent only reads from Kubernetes. Its replicas elect their leader in Roster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: roster-agent
  namespace: roster
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roster-agent
rules:
  # Nodes provide the addresses for node ports.
  - apiGroups: [""]
    resources: [services, nodes]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # This namespace's UID identifies the cluster.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: roster-agent
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: roster-agent }
subjects:
  - { kind: ServiceAccount, name: roster-agent, namespace: roster }
