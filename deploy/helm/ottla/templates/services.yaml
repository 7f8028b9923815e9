# The bootstrap address.
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list . "broker" "") | nindent 2 }}
spec:
  selector:
    {{- include "ottla.selector" (list . "broker") | nindent 4 }}
  ports:
    - { name: client, port: 9092 }
---
# The brokers' own names. A broker replicates, and may lead partitions, before its pod is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list . "broker" "-broker") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" (list . "broker") | nindent 4 }}
  ports:
    - { name: client, port: 9092 }
    - { name: internal, port: 9091 }
    - { name: metrics, port: 9644 }
{{- $external := .Values.external }}
{{- range $id := until ($external.enabled | ternary (int .Values.brokers) 0) }}
{{- $broker := index $external.brokers $id }}
{{- $port := $broker.port | default 9094 | int }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list $ "broker" (printf "-external-%d" $id)) | nindent 2 }}
  {{- with merge dict ($broker.annotations | default dict) $external.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $external.type }}
  publishNotReadyAddresses: true
  {{- if eq $external.type "LoadBalancer" }}
  # Keeps the client's address, for ACLs and the audit log.
  externalTrafficPolicy: Local
  {{- end }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "ottla.name" $ }}-broker-{{ $id }}
  ports:
    - { name: external, port: {{ $port }}, targetPort: 9094{{ if eq $external.type "NodePort" }}, nodePort: {{ $port }}{{ end }} }
{{- end }}
