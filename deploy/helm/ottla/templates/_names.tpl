{{/* Names, labels and the parts that all pods share. A template that takes a list takes the root context and a component. */}}

{{- define "ottla.name" -}}
{{ contains "ottla" .Release.Name | ternary .Release.Name (printf "%s-ottla" .Release.Name) }}
{{- end }}

{{/* The host name of a pod. Takes the root context, a component and an ordinal. */}}
{{- define "ottla.host" -}}
{{- $set := printf "%s-%s" (include "ottla.name" (first .)) (index . 1) -}}
{{ $set }}-{{ last . }}.{{ $set }}.{{ (first .).Release.Namespace }}.svc
{{- end }}

{{- define "ottla.selector" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root context, a component and the suffix of the name. */}}
{{- define "ottla.metadata" -}}
name: {{ include "ottla.name" (first .) }}{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "ottla.selector" (initial .) | nindent 2 }}
{{- end }}

{{- define "ottla.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{- define "ottla.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "ottla.pod" -}}
# Otherwise a Service with the name "kafka" would set variables that look like settings.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "ottla.spread" -}}
{{- $values := (first .).Values }}
{{- if $values.onePerNode }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- include "ottla.selector" . | nindent 12 }}
{{- end }}
{{- if $values.zones.enabled }}
topologySpreadConstraints:
  - topologyKey: {{ quote $values.zones.label }}
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels:
        {{- include "ottla.selector" . | nindent 8 }}
{{- end }}
{{- end }}

{{/* Takes a `storage` value. */}}
{{- define "ottla.claim" -}}
volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: { storage: {{ quote .size }} }
{{- end }}

{{- define "ottla.budget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "ottla.metadata" (append . (printf "-%s" (last .))) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ottla.selector" . | nindent 6 }}
{{- end }}

{{/* What a rolling restart cannot change: where the metadata is, and how brokers and etcd members reach each other. */}}
{{- define "ottla.layout" -}}
etcd.enabled={{ .Values.etcd.enabled }}, etcd.url={{ empty .Values.etcd.url | ternary "unset" "set" }}, tls.enabled={{ .Values.tls.enabled }}
{{- end }}
