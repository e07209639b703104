package sdk_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/mezzo-cluster/mezzo/sdk"

// goTool runs the go command in dir, without network access.
func goTool(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOFLAGS=-mod=mod", "GOPROXY=off", "GOWORK=off", "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// The contracts are plain Go: vendors need neither gRPC nor protobuf to read, implement or test them.
func TestContractsArePlainGo(t *testing.T) {
	t.Parallel()
	for pkg, allowed := range map[string][]string{
		".": {module + "/document"}, "./document": nil, "./resource": nil, "./authorizer": nil, "./proto/handshake": nil,
		"./allocator": {module + "/resource"}, "./isolator": {module + "/resource"},
	} {
		for _, dep := range strings.Fields(goTool(t, ".", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", pkg)) {
			own := dep == module || dep == module+strings.TrimPrefix(pkg, ".")
			if !own && !slices.Contains(allowed, dep) {
				t.Errorf("%s imports %s", pkg, dep)
			}
		}
	}
}

// Only package serve may import go-plugin. gRPC is also allowed in the packages of the wire format and in
// plugintest.
func TestOnlyServeImportsGoPlugin(t *testing.T) {
	t.Parallel()
	for _, line := range strings.Split(goTool(t, ".", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./..."), "\n") {
		pkg, imports, _ := strings.Cut(line, " ")
		inside := strings.TrimPrefix(pkg, module)
		for _, i := range strings.Fields(imports) {
			wire := strings.HasPrefix(inside, "/proto/") || inside == "/plugintest" || strings.HasPrefix(inside, "/plugintest/")
			if inside != "/serve" && (strings.HasPrefix(i, "github.com/hashicorp/go-plugin") || strings.HasPrefix(i, "google.golang.org/grpc")) && !wire {
				t.Errorf("%s imports %s", pkg, i)
			}
			if strings.HasPrefix(i, "github.com/mezzo-cluster/mezzo/") && !strings.HasPrefix(i, module) {
				t.Errorf("%s imports %s, which isn't part of the SDK", pkg, i)
			}
		}
	}
}
