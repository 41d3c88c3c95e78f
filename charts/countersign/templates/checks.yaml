{{- /* Creates no object. It reports all conflicts at once, each with its remedy, before anything is changed. values.schema.json validates
       each single value. `helm template` skips the checks that read the cluster. */}}
{{- $faults := concat (include "countersign.faults.values" . | fromYamlArray) (include "countersign.faults.cluster" . | fromYamlArray) }}
{{- with $faults }}
{{- fail (printf "\n\nCountersign is not installed or changed:\n- %s\n" (join "\n- " .)) }}
{{- end }}
