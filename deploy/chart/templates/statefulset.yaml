{{- include "tapedeck.check" . -}}
{{- $name := include "tapedeck.name" . -}}
{{- $secretName := .Values.secretName | default $name -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/component: {{ .Chart.Name }}}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  # One pod cannot become ready alone, so OrderedReady would never start the second.
  # Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  {{- /* OnDelete forbids rollingUpdate. Helm removes that field only if it has set it before, or is told to. */}}
  {{- if not (include "tapedeck.isRepair" .) }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- else if include "tapedeck.isFromFirstChart" (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector:
    matchLabels: {{ include "tapedeck.selector" $name }}
  template:
    metadata:
      labels: {{ include "tapedeck.selector" $name }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # Service links would define TAPEDECK_* variables, the prefix from which flags are read.
      enableServiceLinks: false
      automountServiceAccountToken: {{ .Values.automountServiceAccountToken }}
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- include "tapedeck.overlay" (list (include "tapedeck.podSecurityContext" .) .Values.podSecurityContext) | nindent 8 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- include "tapedeck.overlay" (list (include "tapedeck.affinity" $name) .Values.affinity) | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "tapedeck.selector" $name }}
      containers:
        - name: tapedeck
          image: {{ .Values.image }}
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - {name: DOMAIN, value: {{ $name }}-peers.$(NAMESPACE).svc}
            {{- if .Values.racksFromZones }}
            - name: ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          args:
            - serve
            - --id=$(POD)
            - --data=/var/lib/tapedeck/data
            - --listen=:7070
            {{- range until (int .Values.replicas) }}
            - --peers={{ $name }}-{{ . }}={{ $name }}-{{ . }}.$(DOMAIN):7070
            {{- end }}
            - --tls-ca=/etc/tapedeck/ca.crt
            - --tls-cert=/etc/tapedeck/node-$(POD).crt
            - --tls-key=/etc/tapedeck/node-$(POD).key
            - --admin-token-file=/etc/tapedeck/admin.token
            - --monitor-token-file=/etc/tapedeck/monitor.token
            - --log-format=json
            {{- if .Values.publicCertificateSecretName }}
            - --tls-public-cert=/etc/tapedeck-public/tls.crt
            - --tls-public-key=/etc/tapedeck-public/tls.key
            {{- end }}
            {{- if .Values.racksFromZones }}
            - --rack=$(ZONE)
            {{- end }}
            {{- if .Values.kafka.enabled }}
            - --kafka-listen=:9092
            {{- end }}
            {{- if .Values.pubsub.enabled }}
            - --pubsub
            {{- end }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: api, containerPort: 7070}
            {{- if .Values.kafka.enabled }}
            - {name: kafka, containerPort: 9092}
            {{- end }}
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
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "tapedeck.overlay" (list (include "tapedeck.securityContext" .) .Values.securityContext) | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/tapedeck}
            - {name: secrets, mountPath: /etc/tapedeck, readOnly: true}
            {{- if .Values.publicCertificateSecretName }}
            - {name: public-certificate, mountPath: /etc/tapedeck-public, readOnly: true}
            {{- end }}
      volumes:
        - name: secrets
          secret: {secretName: {{ $secretName }}, defaultMode: 0440}
        {{- with .Values.publicCertificateSecretName }}
        - name: public-certificate
          secret: {secretName: {{ . }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
