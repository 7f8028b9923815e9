{{- $slots := include "ottla.slots" . | fromJsonArray -}}
# The bootstrap address.
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list . "broker" "" (dict "annotations" .Values.serviceAnnotations)) | nindent 2 }}
spec:
  {{- with $.Values.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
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
  {{- with $.Values.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" (list . "broker") | nindent 4 }}
  ports:
    {{- range $slots }}
    - { name: client{{ .suffix }}, port: {{ add 9092 .port }} }
    - { name: internal{{ .suffix }}, port: {{ add 9091 .port }} }
    - { name: metrics{{ .suffix }}, port: {{ add 9644 .metricsPort }} }
    {{- end }}
{{- $external := .Values.external }}
{{- range $id := until ($external.enabled | ternary (int .Values.brokers) 0) }}
{{- $broker := index $external.brokers $id }}
{{- $annotations := merge dict ($broker.annotations | default dict) $external.annotations }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list $ "broker" (printf "-external-%d" $id) (dict "annotations" $annotations)) | nindent 2 }}
spec:
  type: {{ $external.type }}
  {{- with $.Values.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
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
    {{- range $slots }}
    {{- $port := include "ottla.externalPort" (list $broker .) }}
    - { name: external{{ .suffix }}, port: {{ $port }}, targetPort: {{ add 9094 .port }}{{ if eq $external.type "NodePort" }}, nodePort: {{ $port }}{{ end }} }
    {{- end }}
{{- end }}
