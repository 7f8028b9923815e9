{{- /* Rejects the combinations of values that values.schema.json cannot explain. Helm renders files in reverse order of their names, so this one is first. */}}
{{- $v := .Values }}
{{- $name := include "ottla.name" . }}
{{- $slots := include "ottla.slots" . | fromJsonArray }}
{{- $secrets := $v.tls.secrets | default dict }}
{{- if or (gt (len $name) 40) (not (regexMatch "^[a-z][-a-z0-9]*$" $name)) }}
  {{- fail (printf "Cannot name Services and pods after %q: use a release name that starts with a letter, has no dot, and is at most 34 characters long, or set fullnameOverride" $name) }}
{{- end }}
{{- if and $v.etcd.enabled $v.etcd.url }}
  {{- fail "Set either etcd.enabled or etcd.url" }}
{{- end }}
{{- if and ($v.postgresql).urlSecret (or $v.etcd.enabled $v.etcd.url) }}
  {{- fail "Set either postgresql.urlSecret or an etcd" }}
{{- end }}
{{- if and (gt (mul $v.brokers (len $slots)) 1) (not (or $v.etcd.enabled $v.etcd.url ($v.postgresql).urlSecret)) }}
  {{- fail "Several brokers need a metadata store: set etcd.enabled=true, etcd.url or postgresql.urlSecret" }}
{{- end }}
{{- if and (or $v.sasl.enabled $v.tls.issuerRef $v.external.issuerRef) (not $v.tls.enabled) }}
  {{- fail "sasl.enabled and issuerRef need tls.enabled=true" }}
{{- end }}
{{- if and (or $secrets.client $secrets.external $secrets.internal $secrets.etcd) (not $v.tls.enabled) }}
  {{- fail "tls.secrets needs tls.enabled=true" }}
{{- end }}
{{- if or (and $secrets.client $v.tls.issuerRef) (and $secrets.external $v.external.issuerRef) }}
  {{- fail "Set either an issuerRef or an entry of tls.secrets for a listener" }}
{{- end }}
{{- if and $v.etcd.enabled (ne (empty $secrets.internal) (empty $secrets.etcd)) }}
  {{- fail "Brokers and etcd must have the same CA: set both tls.secrets.internal and tls.secrets.etcd, or neither" }}
{{- end }}
{{- if and $v.serviceAccountName $v.serviceAccountAnnotations }}
  {{- fail "Cannot annotate an existing ServiceAccount: set either serviceAccountName or serviceAccountAnnotations" }}
{{- end }}
{{- if and $v.serviceAccountName (include "ottla.identityAnnotations" . | fromJson) }}
  {{- fail "Cannot annotate an existing ServiceAccount: set either serviceAccountName or cloudIdentity" }}
{{- end }}
{{- if and (($v.cloudIdentity).azure).tenantId (not $v.cloudIdentity.azure.clientId) }}
  {{- fail "cloudIdentity.azure.tenantId needs clientId" }}
{{- end }}
{{- if and (or $v.apply.users $v.apply.acls $v.sasl.superUsers) (not $v.sasl.enabled) }}
  {{- fail "Users and ACLs need sasl.enabled=true" }}
{{- end }}
{{- if and $v.sasl.consoleClientSecret (not $v.sasl.enabled) }}
  {{- fail "Signing in to the console needs sasl.enabled=true" }}
{{- end }}
{{- range $v.apply.prune }}
  {{- $section := eq . "settings" | ternary "topics" . }}
  {{- if not (hasKey $v.apply $section) }}
    {{- fail (printf "Cannot prune %s: apply.%s is not set" . $section) }}
  {{- end }}
{{- end }}
{{- if $v.external.enabled }}
  {{- if not (or $v.sasl.enabled $v.external.allowAnonymous) }}
    {{- fail "An external listener would admit everybody: set sasl.enabled=true, or external.allowAnonymous=true" }}
  {{- end }}
  {{- if lt (len $v.external.brokers) (int $v.brokers) }}
    {{- fail (printf "external.brokers needs an address for each of the %d broker pods" (int $v.brokers)) }}
  {{- end }}
  {{- $addresses := list }}
  {{- range $broker := $v.external.brokers }}
    {{- if and (eq $v.external.type "NodePort") (not .port) }}
      {{- fail "With NodePort, each entry of external.brokers needs a port" }}
    {{- end }}
    {{- range $slots }}
      {{- $addresses = append $addresses (include "ottla.externalAddress" (list $broker .)) }}
    {{- end }}
  {{- end }}
  {{- if ne (len (uniq $addresses)) (len $addresses) }}
    {{- fail "Each entry of external.brokers needs its own host or port. Each further broker of a pod adds 10 to the port" }}
  {{- end }}
{{- end }}
{{- if hasKey ($v.settings | default dict) "brokers.per.host" }}
  {{- fail "Cannot use settings.brokers.per.host: set brokersPerPod, which also opens the ports of each broker" }}
{{- end }}
{{- $owned := include "ottla.ownedSettings" (list . (first $slots)) | fromYaml }}
{{- range $setting, $_ := $v.settings }}
  {{- if or (hasKey $owned $setting) (has $setting (list "node.id" "broker.id" "advertised.listeners" "log.dir" "metadata.store")) }}
    {{- fail (printf "Cannot use settings.%s: the chart derives it from its other values" $setting) }}
  {{- end }}
{{- end }}
{{- with include "ottla.installedSet" . | fromJson }}
  {{- $installed := dig "metadata" "annotations" "ottla/layout" "" . }}
  {{- if ne $installed (include "ottla.layout" $) }}
    {{- fail (printf "Cannot change the metadata store or TLS of a running release (%s): install a second release, and migrate the topics" $installed) }}
  {{- end }}
  {{- /* The pods of the charts up to 0.6.0 cannot restart without a ConfigMap that this chart deletes. */}}
  {{- if and (.status).readyReplicas (not (hasKey .metadata.annotations "ottla/min-in-sync")) }}
    {{- fail "Cannot upgrade the running brokers of a chart before 0.7.0: upgrade to the chart and image of 1.1.0 first, and let that rollout end" }}
  {{- end }}
{{- else }}
  {{- /* Under another name, an upgrade would replace the running brokers with new ones on empty volumes. */}}
  {{- if .Release.IsUpgrade }}
    {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
      {{- $annotations := .metadata.annotations | default dict }}
      {{- $isOfRelease := and (hasKey $annotations "ottla/layout") (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) }}
      {{- if and $isOfRelease (eq (get $annotations "ottla/alias" | default "ottla") $.Chart.Name) }}
        {{- fail (printf "Cannot rename %s of a running release, because its volumes would stay behind: restore nameOverride and fullnameOverride" .metadata.name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
