# Example: the renderer runs as an nginx sidecar and keeps the upstreams in sync with the instances of the service web.
apiVersion: v1
kind: ConfigMap
metadata:
  name: web-proxy
data:
  upstreams.toml: |
    [template]
    src = "upstreams.conf.hbs"
    dest = "/etc/nginx/conf.d/default.conf"
    mode = "0644"
    reload_pid_file = "/tmp/nginx.pid"
    confirm_reload = "nginx"
  upstreams.conf.hbs: |
    # See "Retry rules" in docs/load-balancing.md for the backups and @retry.
    upstream web {
    {{#service "web"}}
      server {{endpoint}} max_fails=3 fail_timeout=2s;
      server {{endpoint}} max_fails=0 backup;
    {{else}}
      server 127.0.0.1:1 down;
    {{/service}}
    }
    server {
      listen 8080;
      proxy_connect_timeout 1s;
      proxy_set_header Connection close;
      proxy_next_upstream off;
      recursive_error_pages on;
      location / { proxy_pass http://web; error_page 502 504 = @retry; }
      location @retry {
        # Retry only if nothing has been sent to an instance.
        if ($upstream_bytes_sent ~ "^0( : 0){0,4}$") { proxy_pass http://web; error_page 502 504 = @retry; break; }
        if ($upstream_status ~ "504$") { return 504; }
        return 502;
      }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web-proxy
  labels: { app: web-proxy }
spec:
  replicas: 2
  selector:
    matchLabels: { app: web-proxy }
  template:
    metadata:
      labels: { app: web-proxy }
    spec:
      automountServiceAccountToken: false
      # The renderer signals and observes nginx, so the containers share a process namespace and run as the same user.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 101
        runAsGroup: 101
        fsGroup: 101
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        # Render the configuration once before nginx starts.
        - name: first-render
          image: roster
          args: [confd, --onetime, --sync-only, --timeout=5m, --node=roster:2379]
          securityContext: &locked
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: &rendered
            - { name: templates, mountPath: /etc/confd }
            - { name: rendered, mountPath: /etc/nginx/conf.d }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: renderer
          image: roster
          args: [confd, --watch, --node=roster:2379, --listen=0.0.0.0:8091, --state-dir=/tmp/confd]
          ports:
            - { name: status, containerPort: 8091 }
          livenessProbe:
            httpGet: { path: /health, port: status }
          readinessProbe:
            httpGet: { path: /ready, port: status }
          resources:
            requests: { cpu: 20m, memory: 128Mi }
            limits: { memory: 256Mi }
          securityContext: *locked
          volumeMounts: *rendered
        - name: nginx
          image: nginxinc/nginx-unprivileged:stable
          ports:
            - { name: http, containerPort: 8080 }
          readinessProbe:
            tcpSocket: { port: http }
          securityContext: *locked
          volumeMounts:
            - { name: rendered, mountPath: /etc/nginx/conf.d }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: templates
          configMap:
            name: web-proxy
            items:
              - { key: upstreams.toml, path: conf.d/upstreams.toml }
              - { key: upstreams.conf.hbs, path: templates/upstreams.conf.hbs }
        - { name: rendered, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
