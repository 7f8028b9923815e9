{{- if .Values.apply }}
{{- $name := include "ottla.name" . }}
{{- $own := .Values.applyJob | default dict }}
{{- $file := omit .Values.apply "prune" | deepCopy }}
{{- $passwords := list }}
{{- range $at, $user := $file.users }}
{{- with $user.passwordSecret }}
{{- $item := dict "key" (.key | default "password") "path" (toString $at) }}
{{- $passwords = append $passwords (dict "secret" (dict "name" .name "items" (list $item))) }}
{{- $_ := set (unset $user "passwordSecret") "passwordFile" (printf "/mnt/passwords/%d" $at) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "apply" "-apply") | nindent 2 }}
data:
  cluster.json: |
    {{- toPrettyJson $file | nindent 4 }}
---
{{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation" }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "ottla.metadata" (list . "apply" "-apply" (dict "annotations" $hook)) | nindent 2 }}
spec:
  # The first attempts fail if the brokers are still starting.
  backoffLimit: 6
  template:
    metadata:
      {{- include "ottla.podMetadata" (list . "apply" $own dict) | nindent 6 }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      {{- with $own.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: apply
          {{- include "ottla.image" . | nindent 10 }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
          command: [ottla, apply, /mnt/apply/cluster.json, --execute{{ range .Values.apply.prune }}, --prune, {{ . }}{{ end }}]
          env:
            - name: OTTLA_BOOTSTRAP
              value: {{ include "ottla.internalAddresses" . }}
            {{- if .Values.tls.enabled }}
            - name: OTTLA_COMMAND_CONFIG
              value: /mnt/shared/config/command.properties
            {{- end }}
          {{- with $own.resources }}
          resources: {{ toJson . }}
          {{- else }}
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 256Mi }
          {{- end }}
          volumeMounts:
            - { name: apply, mountPath: /mnt/apply, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: config, mountPath: /mnt/shared/config, readOnly: true }
            - { name: tls, mountPath: /mnt/tls/internal, readOnly: true }
            {{- end }}
            {{- if $passwords }}
            - { name: passwords, mountPath: /mnt/passwords, readOnly: true }
            {{- end }}
      volumes:
        - name: apply
          configMap: { name: {{ $name }}-apply }
        {{- if .Values.tls.enabled }}
        - name: config
          configMap: { name: {{ $name }}-release }
        - name: tls
          secret: { secretName: {{ include "ottla.tlsSecret" (list . "internal") }} }
        {{- end }}
        {{- with $passwords }}
        - name: passwords
          projected:
            sources:
              {{- toYaml . | nindent 14 }}
        {{- end }}
{{- end }}
