# orchd in Kubernetes, in two variants; apply one of them by its label:
#
#   kubectl apply -f deploy/orchd.yaml -l app.kubernetes.io/instance=orchd        Deployment `orchd`: any number of pods on one Redis
#   kubectl apply -f deploy/orchd.yaml -l app.kubernetes.io/instance=orchd-wal    StatefulSet `orchd-wal`: one pod on a log of its own
#
# Before that:
#
#   1. Build the image from the Dockerfile of this repository and push it to a registry that your nodes use.
#   2. Create the token that every request has to show. Until it exists the pods stay in CreateContainerConfigError.
#        kubectl create secret generic orchd-api --from-literal=token="$(openssl rand -hex 32)"
#   3. For the variant on Redis, its address. Redis 7.0 or newer, with `appendonly yes`, `appendfsync always`, `maxmemory-policy noeviction`:
#        kubectl create secret generic orchd-redis --from-literal=url='redis://:password@redis:6379'
#      On PostgreSQL instead, set ORCHD_STORAGE to `postgres`, and ORCHD_POSTGRES_URL instead of ORCHD_REDIS_URL below.
#   4. Your handlers (docs/handlers.md), if you have any. After a change: `kubectl rollout restart`. Handlers that need packages of their own
#      belong into an image `FROM orchd:0.3.0`, in a folder that ORCHD_HANDLERS names.
#        kubectl create configmap orchd-handlers --from-file=handlers/
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orchd
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels: *labels
    spec:
      # Otherwise Kubernetes sets ORCHD_PORT=tcp://... in every pod, for the Service named orchd.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The pause container becomes PID 1 and reaps the orphaned child processes of handlers; orchd does not.
      shareProcessNamespace: true
      # preStop takes 3 s, running jobs get 25 s (ORCHD_SHUTDOWN_GRACE_MS), and orchd ends at most 2 s later. Jobs that are still running then
      # go back to the queue.
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: orchd
          image: orchd:0.3.0
          env:
            - name: ORCHD_STORAGE
              value: redis
            - name: ORCHD_REDIS_URL
              valueFrom:
                secretKeyRef:
                  name: orchd-redis
                  key: url
            # Requests without it get 401, except for the probes.
            - name: ORCHD_API_TOKEN
              valueFrom:
                secretKeyRef: { name: orchd-api, key: token }
            - name: ORCHD_SHUTDOWN_GRACE_MS
              value: '25000'
            # The files of the ConfigMap `orchd-handlers`; without it the folder is empty.
            - name: ORCHD_HANDLERS
              value: /handlers
          ports:
            - name: http
              containerPort: 8080
          # 200 while the event loop turns, also during a long replay of the log. An unreachable Redis makes a pod unready; it does not restart it.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # The pod takes requests for three more seconds, until every proxy has stopped sending them here.
          lifecycle:
            preStop:
              exec:
                command: [sleep, '3']
          # No CPU limit: throttling can stop orchd for so long that its jobs are given to another pod.
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: handlers
              mountPath: /handlers
              readOnly: true
            # The rest of the file system is read-only.
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: handlers
          configMap: { name: orchd-handlers, optional: true }
        - name: tmp
          emptyDir: { sizeLimit: 1Gi }
---
apiVersion: v1
kind: Service
metadata:
  name: orchd
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd
spec:
  type: ClusterIP
  selector: *labels
  ports:
    - name: http
      port: 8080
      targetPort: http
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orchd
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd
spec:
  minAvailable: 1
  # While Redis is down no pod is ready. Without this their nodes could not be drained until it is back.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: *labels
---
# Reachable from this namespace only. Needs a network plugin that enforces policies. Probes come from the node and always pass.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orchd
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd
spec:
  podSelector:
    matchLabels: *labels
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        # An ingress controller or Prometheus in a namespace of its own:
        # - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports:
        - port: http
---
# One replica and no more: a log belongs to one process. A second pod would wait for the volume or for the lock in it.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orchd-wal
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd-wal
spec:
  replicas: 1
  serviceName: orchd-wal-pods
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: orchd
          image: orchd:0.3.0
          env:
            - name: ORCHD_STORAGE
              value: wal
            # A folder inside the volume, so that orchd creates it, readable for its own user only.
            - name: ORCHD_DATA_DIR
              value: /data/log
            # Requests without it get 401, except for the probes.
            - name: ORCHD_API_TOKEN
              valueFrom:
                secretKeyRef: { name: orchd-api, key: token }
            - name: ORCHD_SHUTDOWN_GRACE_MS
              value: '25000'
            - name: ORCHD_HANDLERS
              value: /handlers
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [sleep, '3']
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: handlers
              mountPath: /handlers
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: handlers
          configMap: { name: orchd-handlers, optional: true }
        - name: tmp
          emptyDir: { sizeLimit: 1Gi }
  # The disk has to write what is synced; orchd times it at its start and warns. The volume stays when the StatefulSet is deleted.
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: *labels
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
---
apiVersion: v1
kind: Service
metadata:
  name: orchd-wal
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd-wal
spec:
  type: ClusterIP
  selector: *labels
  ports:
    - name: http
      port: 8080
      targetPort: http
---
# Gives the pod a stable name, orchd-wal-0.orchd-wal-pods. Clients use the Service `orchd-wal`.
apiVersion: v1
kind: Service
metadata:
  name: orchd-wal-pods
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd-wal
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: http
      port: 8080
      targetPort: http
---
# The one pod may be evicted; a budget that protects it would keep its node from being drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orchd-wal
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd-wal
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: *labels
---
# As for the variant on Redis.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orchd-wal
  labels: &labels
    app.kubernetes.io/name: orchd
    app.kubernetes.io/instance: orchd-wal
spec:
  podSelector:
    matchLabels: *labels
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
      ports:
        - port: http
