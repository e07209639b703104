//go:build linux

package logins

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// withLogin starts a shell, sources the file "env" from the given folder, and then runs the script.
func withLogin(t *testing.T, shell, folder, script string) cluster.Result {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), shell, "-ec", `. "$1/env"; `+script, shell, folder)
	cmd.Env = append(cluster.Environment(), "PATH="+cluster.Suite.Bin+":"+os.Getenv("PATH"),
		"PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH="+filepath.Join(cluster.Suite.Root, "sdk/python"))
	out, _ := cmd.CombinedOutput() // the result has the exit status
	return cluster.Result{Stdout: string(out), Status: cmd.ProcessState.ExitCode()}
}

func TestAddFramework(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, movingSite(t))
	data, web := team.New("data"), team.New("web")
	data.Role, data.Roles, data.Users = "eng/data", []string{"eng/data"}, []string{"daemon"}
	web.Networks = []string{"cluster"}
	teams, _ := json.Marshal(team.Document{Teams: map[string]team.Team{"data": data, "web": web}})
	if _, err := documentsOf(t, c).Write(t.Context(), "", document.Change{Key: replica.Teams, Audience: document.Cluster, Data: teams}); err != nil {
		t.Fatal(err)
	}
	add := func(args ...string) cluster.Result {
		return c.Mezzo(append([]string{"user", "add-framework"}, args...)...)
	}
	folder, other := filepath.Join(t.TempDir(), "it's a $folder"), t.TempDir()

	if r := add("data", folder); r.Status != 0 || strings.Contains(r.Stdout, "Warning") {
		t.Fatal(r)
	}
	if info, err := os.Stat(filepath.Join(folder, "data.secret")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the secret's file: %v, %v", info, err)
	}
	expect(t, withLogin(t, "sh", folder, "mezzo whoami"), 0, "data")
	python := `python3 -c 'from mezzo_framework import info; i = info("x"); print(i["roles"], i["user"])'`
	expect(t, withLogin(t, "sh", folder, python), 0, "['eng/data'] daemon")

	moved := filepath.Join(t.TempDir(), "moved")
	if err := os.Rename(folder, moved); err != nil {
		t.Fatal(err)
	}
	expect(t, withLogin(t, "bash", moved, "mezzo whoami"), 0, "data")
	expect(t, add("data", other), 1, "already has a login")
	expect(t, add("web", moved), 1, "isn't from a login of the team web")
	expect(t, add("data", moved), 0, "the role eng/data and the user daemon")
	expect(t, withLogin(t, "sh", moved, "mezzo whoami"), 0, "data")
	expect(t, add("data", other, "--new-secret"), 0, "Wrote")
	expect(t, withLogin(t, "sh", moved, "mezzo whoami"), 1, "wrong principal or secret")
	expect(t, withLogin(t, "sh", other, "mezzo whoami"), 0, "data")

	expect(t, add("nobody", t.TempDir()), 1, "there is no team")
	expect(t, add("web", filepath.Join(other, "env", "below")), 1, "not a directory")
	expect(t, add("web", t.TempDir()), 0, `may not use the network "host"`)

	foreign := t.TempDir()
	cluster.Write(t, foreign, "ca.pem", "another CA")
	expect(t, add("data", foreign, "--new-secret"), 1, "isn't this cluster's CA")
	expect(t, c.Mezzo("user", "set-groups", "data", "operators"), 0, "")
	expect(t, add("data", other, "--new-secret"), 1, "is in the groups operators")
}
