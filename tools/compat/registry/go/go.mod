module odradek/registry-interop

go 1.27.0

require github.com/twmb/franz-go/pkg/sr v1.10.1
