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
  # Additional replicas join automatically. Before you scale down, run `rosterctl member remove NAME`.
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
      initContainers:
        - name: join
          image: roster
          args:
            - join
            - roster:2379
            - --name=$(POD_NAME)
            - --address=$(POD_NAME).roster-members
            # The pod's name may not resolve yet.
            - --listen-address=0.0.0.0
            # These members bootstrap the cluster. Do not change the list when you scale.
            - --members=roster-0=roster-0.roster-members,roster-1=roster-1.roster-members,roster-2=roster-2.roster-members
            - --data-dir=/var/lib/roster/data
            - --output=/var/lib/roster/member.env
            - --force
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          # With authentication enabled, set ETCDCTL_USER=root:PASSWORD in this Secret.
          envFrom:
            - secretRef: { name: roster-join, optional: true }
          resources:
            requests: { cpu: 250m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/roster }
      containers:
        - name: roster
          image: roster
          args:
            - serve
            - --env-file=/var/lib/roster/member.env
            # The image sets variables for the next three flags, which would override the file.
            - --data-dir=/var/lib/roster/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).roster-members:2379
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
          # A member serves no probes while it loads its data. This allows 30 minutes.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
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
