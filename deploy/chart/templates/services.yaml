apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
spec:
  clusterIP: None
  # Nodes must resolve each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{ include "tapedeck.selector" . }}
  ports:
    {{- include "tapedeck.servicePorts" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {{ include "tapedeck.selector" . }}
  ports:
    {{- include "tapedeck.servicePorts" . | nindent 4 }}
