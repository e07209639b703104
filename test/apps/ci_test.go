//go:build linux

package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// TestDeployFromCI follows docs/ci.md with the default policies, while a client keeps requesting production's page.
func TestDeployFromCI(t *testing.T) {
	cache, shared := buildersFolder(t), t.TempDir()
	guide, project := string(content(t, filepath.Join(cluster.Suite.Root, "docs/ci.md"))), filepath.Join(shared, "project")
	lan.ShareHAProxy(t, shared)
	check(t, os.CopyFS(project, os.DirFS("testdata/ci")))
	cluster.Write(t, project, "teams.hcl", codeIn(guide, "hcl"))
	cluster.Write(t, project, "compose.yaml", codeIn(guide, "yaml"))
	steps := []string{"logins", "password", "staging", "production", "logs", "rollback", "preview", "close", "secret"}
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(guide, -1)
	if len(blocks) != len(steps) {
		t.Fatalf("the guide has %d blocks of commands, want one for each of %q", len(blocks), steps)
	}
	for n, step := range steps {
		cluster.Write(t, shared, step+".sh", blocks[n][1])
	}
	script := fmt.Sprintf("cache=%q", cache) + pebblePrelude + builderPrelude + lan.Source(t, "testdata/ci/pipeline.sh")
	t.Log(lan.RunMachines(t, shared, script,
		`^one staging-ci-key$`, `^gaps: shop/worker$`, `^the printed command shows: no such column$`,
		`^the client has seen: one production-ci-key,two production-ci-key,two new-key$`,
		`^migrating to bad$`, `^after the rollback: one new-key$`, `^branch preview-ci-key$`,
		`^left: preview_password staging_api_key$`))
}
