# A three-member Roster cluster. Applications in the Kubernetes cluster connect to roster:2379.
apiVersion: v1
kind: Service
metadata:
  name: roster
  labels: { app: roster }
spec:
  selector: { app: roster }
  ports:
    - { name: client, port: 2379 }
---
# Headless service that gives each member a stable DNS name, which resolves even before the member is ready.
apiVersion: v1
kind: Service
metadata:
  name: roster-members
  labels: { app: roster }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: roster }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
---
# Preserves quorum while nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: roster
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: roster }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: roster
  labels: { app: roster }
spec:
  serviceName: roster-members
  # To add members, use `rosterctl member add`. Additional replicas do not join automatically.
  replicas: 3
  # Members become ready only once the cluster has quorum, so they must start in parallel.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: roster }
  template:
    metadata:
      labels: { app: roster }
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: roster }
      containers:
        - name: roster
          image: roster
          args:
            - serve
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/roster/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).roster-members:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD_NAME).roster-members:2380
            - --initial-cluster=roster-0=http://roster-0.roster-members:2380,roster-1=http://roster-1.roster-members:2380,roster-2=http://roster-2.roster-members:2380
            - --initial-cluster-token=roster
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-retention=24h
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/roster }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
