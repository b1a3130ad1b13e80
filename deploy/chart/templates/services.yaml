{{- $name := include "tapedeck.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
spec:
  clusterIP: None
  # Nodes must resolve each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{ include "tapedeck.selector" $name }}
  ports:
    {{- include "tapedeck.servicePorts" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- with .Values.serviceAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{ include "tapedeck.selector" $name }}
  ports:
    {{- include "tapedeck.servicePorts" . | nindent 4 }}
