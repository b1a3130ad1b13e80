# Three nodes with TLS and authentication. Set the image and create the Secret first; see docs/operations/deployment.md.
# make kubernetes-manifest generates this file from the Helm chart.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tapedeck
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: tapedeck}
---
apiVersion: v1
kind: Service
metadata:
  name: tapedeck-peers
spec:
  clusterIP: None
  # Nodes must resolve each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: tapedeck}
  ports:
    - {name: api, port: 7070}
---
apiVersion: v1
kind: Service
metadata:
  name: tapedeck
spec:
  selector: {app.kubernetes.io/name: tapedeck}
  ports:
    - {name: api, port: 7070}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tapedeck
  labels: {app.kubernetes.io/component: tapedeck}
spec:
  serviceName: tapedeck-peers
  replicas: 3
  # One pod cannot become ready alone, so OrderedReady would never start the second.
  # Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels: {app.kubernetes.io/name: tapedeck}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tapedeck}
    spec:
      # Service links would define TAPEDECK_* variables, the prefix from which flags are read.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: tapedeck
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: tapedeck}
      containers:
        - name: tapedeck
          image: tapedeck:local
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - {name: DOMAIN, value: tapedeck-peers.$(NAMESPACE).svc}
          args:
            - serve
            - --id=$(POD)
            - --data=/var/lib/tapedeck/data
            - --listen=:7070
            - --peers=tapedeck-0=tapedeck-0.$(DOMAIN):7070
            - --peers=tapedeck-1=tapedeck-1.$(DOMAIN):7070
            - --peers=tapedeck-2=tapedeck-2.$(DOMAIN):7070
            - --tls-ca=/etc/tapedeck/ca.crt
            - --tls-cert=/etc/tapedeck/node-$(POD).crt
            - --tls-key=/etc/tapedeck/node-$(POD).key
            - --admin-token-file=/etc/tapedeck/admin.token
            - --monitor-token-file=/etc/tapedeck/monitor.token
            - --log-format=json
          ports:
            - {name: api, containerPort: 7070}
          # A node does not respond while it reads its journal.
          startupProbe:
            httpGet: {path: /livez, port: api, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 3
          # The chart reads the message to learn that a node was removed from the cluster.
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /var/lib/tapedeck}
            - {name: secrets, mountPath: /etc/tapedeck, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: tapedeck, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
