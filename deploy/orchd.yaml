# This file has two ways to run orchd on Kubernetes. Apply one of them by its label:
#
#   kubectl apply -f deploy/orchd.yaml -l app.kubernetes.io/instance=orchd        Deployment `orchd`: any number of pods on one Redis
#   kubectl apply -f deploy/orchd.yaml -l app.kubernetes.io/instance=orchd-wal    StatefulSet `orchd-wal`: one pod with its own write-ahead log
#
# Before you apply it:
#
#   1. Build the image from the Dockerfile of this repository and push it to a registry that your nodes use.
#   2. Create the token that every request must send. Until it exists, the pods stay in CreateContainerConfigError.
#        kubectl create secret generic orchd-api --from-literal=token="$(openssl rand -hex 32)"
#   3. For Redis, store its URL. Use Redis 7.0 or newer with `appendonly yes`, `appendfsync always`, `maxmemory-policy noeviction`:
#        kubectl create secret generic orchd-redis --from-literal=url='redis://:password@redis:6379'
#      To use PostgreSQL instead, set ORCHD_STORAGE to `postgres` below, and replace ORCHD_REDIS_URL_FILE with ORCHD_POSTGRES_URL_FILE.
#   4. Add your handlers, if any (apps/orchd/README.md), and run `kubectl rollout restart` after each change. If they need other packages,
#      build them into an image `FROM orchd:3.0.0` and point ORCHD_HANDLERS at their directory.
#        kubectl create configmap orchd-handlers --from-file=handlers/
#   5. To encrypt stored data, create a key, back it up, and uncomment ORCHD_ENCRYPTION_KEYS below. If pods are already running on Redis or
#      PostgreSQL, this takes two deploys (docs/guides/encryption.md).
#        kubectl create secret generic orchd-encryption --from-literal=keys="$(openssl rand -base64 32)"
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
      # The pause container becomes PID 1 and reaps the orphaned child processes of handlers, which orchd does not do.
      shareProcessNamespace: true
      # preStop takes 3 s, running jobs get 25 s (ORCHD_SHUTDOWN_GRACE_MS), and orchd exits at most 2 s later. Jobs that are still
      # running then are released back to the queue.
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
          image: orchd:3.0.0
          env:
            - name: ORCHD_STORAGE
              value: redis
            # Unlike a variable, a mounted Secret is updated while the pod runs, so the password can rotate.
            - name: ORCHD_REDIS_URL_FILE
              value: /secrets/storage/url
            # Requests without this token get 401, except for the probes.
            - name: ORCHD_API_TOKEN
              valueFrom:
                secretKeyRef: { name: orchd-api, key: token }
            - name: ORCHD_SHUTDOWN_GRACE_MS
              value: '25000'
            # Dead jobs are kept forever by default. Uncomment this to delete them after 30 days, including existing ones.
            # - name: ORCHD_KEEP_DEAD_MS
            #   value: 30d
            # Uncomment this to encrypt stored data, as described in step 5.
            # - name: ORCHD_ENCRYPTION_KEYS
            #   valueFrom:
            #     secretKeyRef: { name: orchd-encryption, key: keys }
            # This directory holds the files of the ConfigMap `orchd-handlers`, and is empty if that does not exist.
            - name: ORCHD_HANDLERS
              value: /handlers
          ports:
            - name: http
              containerPort: 8080
          # Liveness passes while the event loop runs, even during a long WAL replay. A Redis outage only makes the pod unready.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          # An outage fails this probe on all pods at once, but they must keep receiving requests while calls wait for the storage.
          # Keep (failureThreshold - 1) * periodSeconds above ORCHD_OUTAGE_WAIT_MS, which is 15 s by default.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 9
          # The pod keeps accepting requests for three seconds, so that proxies have time to stop routing to it.
          lifecycle:
            preStop:
              exec:
                command: [sleep, '3']
          # There is no CPU limit, because throttling can stall orchd until its jobs are requeued for another pod.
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
            - name: storage-url
              mountPath: /secrets/storage
              readOnly: true
            - name: handlers
              mountPath: /handlers
              readOnly: true
            # The rest of the file system is read-only.
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: storage-url
          # This is optional, so that an overlay can set ORCHD_REDIS_URL instead. With neither, orchd fails to start.
          secret: { secretName: orchd-redis, optional: true }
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
  # No pod is ready while Redis is down. Without this setting, their nodes could not be drained during an outage.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: *labels
---
# Allows traffic only from this namespace, if the network plugin enforces policies. Probes come from the node and are always allowed.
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
        # To allow an ingress controller or Prometheus from another namespace, add:
        # - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports:
        - port: http
---
# Keep this at one replica, because a write-ahead log belongs to one process. A second pod would wait for the volume or its lock.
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
          image: orchd:3.0.0
          env:
            - name: ORCHD_STORAGE
              value: wal
            # This is a subdirectory of the volume, so that orchd creates it and makes it readable only by its own user.
            - name: ORCHD_DATA_DIR
              value: /data/log
            # Requests without this token get 401, except for the probes.
            - name: ORCHD_API_TOKEN
              valueFrom:
                secretKeyRef: { name: orchd-api, key: token }
            - name: ORCHD_SHUTDOWN_GRACE_MS
              value: '25000'
            # Dead jobs are kept forever by default. Uncomment this to delete them after 30 days, including existing ones.
            # - name: ORCHD_KEEP_DEAD_MS
            #   value: 30d
            # Uncomment this to encrypt stored data, as described in step 5.
            # - name: ORCHD_ENCRYPTION_KEYS
            #   valueFrom:
            #     secretKeyRef: { name: orchd-encryption, key: keys }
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
  # The disk must honor fsync. orchd times it at startup and warns if it seems not to. The volume outlives the StatefulSet.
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
  # There is no other pod to send requests to, and this one still accepts jobs while it shuts down.
  publishNotReadyAddresses: true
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
# The single pod may be evicted, because a budget that protected it would block draining its node.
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
# This is the same policy as for the Redis variant.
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
