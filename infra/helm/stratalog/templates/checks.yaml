{{- /* Refuses values that cannot work or would lose data. This file renders no object. */}}
{{- $brokers := .Values.brokers }}
{{- $gateway := .Values.gateway }}
{{- $count := int $brokers.count }}

{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" .Release.Name) }}
  {{- fail "The release name becomes a host name. Use up to 40 letters, digits and hyphens, and start with a letter." }}
{{- end }}
{{- if not (regexMatch ":[^/]+$" .Values.image) }}
  {{- fail "Set image to the image that you built from infra/docker, with its tag or digest." }}
{{- end }}
{{- if not (regexMatch "^(s3|gs|az)://[^/?]" .Values.store) }}
  {{- fail "Set store to a bucket that all brokers share: s3://BUCKET, gs://BUCKET or az://ACCOUNT/CONTAINER." }}
{{- end }}
{{- if not .Values.secret }}
  {{- fail "Set secret to the Secret with the folder broker-1 of 'stratalog secure init'. See docs/deploy/kubernetes.md." }}
{{- end }}
{{- if lt $count 3 }}
  {{- fail "Set brokers.count to 3 or more. A smaller cluster stops when one broker fails or restarts." }}
{{- end }}
{{- range $brokers.drained }}
  {{- if le (int .) $count }}
    {{- fail (printf "Remove %d from brokers.drained, or lower brokers.count. The list names only brokers above the count." (int .)) }}
  {{- end }}
{{- end }}
{{- if regexMatch "^[1-4]Gi$" $brokers.storage.size }}
  {{- fail "Set brokers.storage.size to 5Gi or more. The journal and the block cache alone take 2 GiB." }}
{{- end }}
{{- range $name, $_ := $brokers.settings }}
  {{- if regexMatch `^((node|broker)\.id|data\.dir|log\.dirs?|store\.url|cluster\.(peers|join|restore)|(http|internal)\.(listen|advertised))$` $name }}
    {{- fail (printf "Remove %s from brokers.settings. The chart sets it." $name) }}
  {{- end }}
  {{- if regexMatch `\.(password|secret|keys?|jaas\.config)$` $name }}
    {{- fail (printf "Remove %s from brokers.settings, which is not secret. Pass it from a Secret with brokers.envFrom." $name) }}
  {{- end }}
{{- end }}
{{- if and $gateway.enabled (eq $gateway.service.type "LoadBalancer") (not $gateway.service.sourceRanges) }}
  {{- fail "Set gateway.service.sourceRanges to the networks that may reach the load balancer." }}
{{- end }}
{{- $stores := list "main" }}
{{- range .Values.mirrors }}
  {{- $name := regexFind "^[^=]*" . }}
  {{- if or (has $name $stores) (not (regexMatch "^[a-z0-9][a-z0-9_-]{0,31}=(s3|gs|az)://[^/?]" .)) }}
    {{- fail (printf "Write the store '%s' as NAME=URL, such as cold=gs://BUCKET. Each name must be unique and not 'main'." .) }}
  {{- end }}
  {{- $stores = append $stores $name }}
{{- end }}
{{- if and .Values.mirrors (hasKey $brokers.settings "store.mirrors") }}
  {{- fail "Remove store.mirrors from brokers.settings. The value mirrors sets it." }}
{{- end }}
{{- $external := .Values.external | default dict }}
{{- $policy := .Values.networkPolicy | default dict }}
{{- /* --reuse-values keeps the defaults of the previous chart, which may lack these sections. */}}
{{- if or (and $external.enabled (not (and $external.type $external.port $external.protocol))) (and $policy.enabled (not (hasKey $policy "clients"))) }}
  {{- fail "The defaults of external or networkPolicy are missing. Use --reset-then-reuse-values instead of --reuse-values." }}
{{- end }}
{{- if $external.enabled }}
  {{- $isNodePort := eq $external.type "NodePort" }}
  {{- if not (regexMatch "^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?$" (replace "{id}" "1" $external.host)) }}
    {{- fail "Set external.host to the name that clients dial, without a port, such as kafka-{id}.example.com." }}
  {{- end }}
  {{- if not (or $isNodePort (contains "{id}" $external.host)) }}
    {{- fail "Put {id} into external.host. Each broker needs an address of its own." }}
  {{- end }}
  {{- if and $isNodePort (eq (int $external.port) 9094) }}
    {{- fail "Set external.port to the node port of broker 1, such as 30001. The other brokers take the next ports." }}
  {{- end }}
  {{- if and (not $external.sourceRanges) (or $policy.enabled (eq $external.type "LoadBalancer")) }}
    {{- fail "Set external.sourceRanges to the networks that may reach the external listener." }}
  {{- end }}
  {{- range $name, $_ := pick $brokers.settings "listeners" "advertised.listeners" "listener.security.protocol.map" }}
    {{- fail (printf "Remove %s from brokers.settings. The chart sets it for the external listener." $name) }}
  {{- end }}
{{- end }}
{{- if and $policy.enabled .Values.monitoring.enabled (not $policy.monitoring) }}
  {{- fail "Set networkPolicy.monitoring to the pods of Prometheus. The policy would block its scrapes." }}
{{- end }}
{{- if and .Values.monitoring.enabled (not .Values.monitoring.secret) }}
  {{- fail "Set monitoring.secret to a Secret with the username and password of a user who may describe the cluster." }}
{{- end }}

{{- /* The remaining checks read the cluster. `helm template` skips them. */}}
{{- with lookup "v1" "Secret" .Release.Namespace .Values.secret }}
  {{- if not (dig "data" "stratalog.yaml" "" .) }}
    {{- fail (printf "The Secret %s has no stratalog.yaml. Create it with --from-file=secure/broker-1." .metadata.name) }}
  {{- end }}
  {{- if and $gateway.enabled (not (hasKey .data "gateway.password")) }}
    {{- fail (printf "Add gateway.password to the Secret %s. See docs/deploy/kubernetes.md." .metadata.name) }}
  {{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- range $id := untilStep (int (add1 $count)) (int (add1 .spec.replicas)) 1 }}
    {{- if not (has (toString $id) (toStrings $brokers.drained)) }}
      {{- fail (printf "Broker %d may hold records. Run 'stratalog cluster drain %d --wait', then add it to brokers.drained." $id $id) }}
    {{- end }}
  {{- end }}
  {{- $storage := dig "metadata" "annotations" "stratalog/storage" "" . }}
  {{- if ne $storage (toJson $brokers.storage) }}
    {{- fail (printf "Kubernetes cannot change the volume template. Keep brokers.storage at %s, and resize the claims instead." $storage) }}
  {{- end }}
{{- end }}
