{{/* The parts that all pods share. `own` is the map with a component's own values: the top level, `etcd` or a Job's. */}}

{{/* Takes the root context, a component, `own`, and the chart's annotations. */}}
{{- define "ottla.podMetadata" -}}
{{- $values := (first .).Values }}
{{- $own := index . 2 }}
{{- include "ottla.mergedField" (list "labels" $values.commonLabels $own.podLabels (include "ottla.selector" (slice . 0 2) | fromYaml)) | trim }}
{{- include "ottla.mergedField" (list "annotations" $values.commonAnnotations (last .) $own.podAnnotations) }}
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

{{/* Takes the root context, a component and `own`. The chart's rules are added to those of the user. */}}
{{- define "ottla.spread" -}}
{{- $values := (first .).Values }}
{{- $selector := dict "matchLabels" (include "ottla.selector" (initial .) | fromYaml) }}
{{- $affinity := (last .).affinity | default dict | deepCopy }}
{{- if $values.onePerNode }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $_ := set $affinity "podAntiAffinity" (set $apart $required (prepend (get $apart $required | default list) $term)) }}
{{- end }}
{{- $constraints := (last .).topologySpreadConstraints | default list }}
{{- if $values.zones.enabled }}
{{- $zones := dict "topologyKey" $values.zones.label "maxSkew" 1 "whenUnsatisfiable" "DoNotSchedule" "nodeTaintsPolicy" "Honor" "labelSelector" $selector }}
{{- $constraints = prepend $constraints $zones }}
{{- end }}
{{- with $affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $constraints }}
topologySpreadConstraints:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Takes a `storage` value. A claim template is immutable, so it gets no common labels or annotations. */}}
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
