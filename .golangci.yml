# scripts/lint applies these linters to the code that is new since the first release.
version: "2"
linters:
  default: standard
  settings:
    staticcheck:
      # SA5008: the struct tags of internal/base/fastjson have options that encoding/json lacks.
      checks: [all, -SA5008, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
  exclusions:
    presets: [std-error-handling]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
