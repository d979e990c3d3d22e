apiVersion: apps/v1
kind: Deployment
metadata:
  name: roster-agent
  labels: { app: roster-agent }
spec:
  replicas: 2
  selector:
    matchLabels: { app: roster-agent }
  template:
    metadata:
      labels: { app: roster-agent }
    spec:
      serviceAccountName: roster-agent
      enableServiceLinks: false
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: roster-agent }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: agent
          image: roster
          args: [registrator, --kubernetes, --kubernetes-cluster=$(CLUSTER_NAME), --listen=0.0.0.0:9090]
          envFrom:
            - configMapRef: { name: roster-agent }
            # For password authentication, put ETCDCTL_USER=name:password in this Secret.
            - secretRef: { name: roster-agent, optional: true }
          ports:
            - { name: status, containerPort: 9090 }
          livenessProbe:
            httpGet: { path: /health, port: status }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /ready, port: status }
            timeoutSeconds: 5
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: tls, mountPath: /etc/roster/tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: roster-agent-tls, optional: true }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: roster-agent
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: roster-agent }
