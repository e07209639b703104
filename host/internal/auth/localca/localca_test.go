package localca

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
)

var now = time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)

// filesOf returns the paths of the files in a machine's folder.
func filesOf(dir, machine string) certificate.Files {
	dir = filepath.Join(dir, machine)
	return certificate.Files{Cert: filepath.Join(dir, CertFile), Key: filepath.Join(dir, KeyFile), CA: filepath.Join(dir, CAFile)}
}

func initialize(t *testing.T, dir string, at time.Time, machines ...certificate.Machine) *Written {
	t.Helper()
	w, err := Init(dir, machines, at)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestInit(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tls")
	if w := initialize(t, dir, now, certificate.Machine{"master1", "10.0.0.1"}, certificate.Machine{"agent1", "10.0.0.7"}); !w.NewCA {
		t.Error("the first call created no CA")
	}
	if w := initialize(t, dir, now.Add(time.Hour), certificate.Machine{"agent2", "fd00::2"}); w.NewCA {
		t.Error("the second call created another CA")
	}
	for machine, hosts := range map[string][]string{
		"master1": {"master1", "10.0.0.1"}, "agent1": {"10.0.0.7"}, "agent2": {"agent2", "fd00::2"},
	} {
		files := filesOf(dir, machine)
		files.CA = filesOf(dir, "agent1").CA // all machines have the same
		if got := certificate.Check(files, certificate.Use{Hosts: hosts, Mutual: true}, now.Add(2*time.Hour)); len(got) != 0 {
			t.Errorf("%s: got %v, want no problems", machine, got)
		}
		for _, loopback := range []string{"localhost", "127.0.0.1", "::1"} {
			if got := certificate.Check(files, certificate.Use{Hosts: []string{loopback}}, now.Add(2*time.Hour)); len(got) != 1 {
				t.Errorf("%s can pose as a daemon at %s on other machines", machine, loopback)
			}
		}
		for file, want := range map[string]os.FileMode{files.Key: 0o600, files.Cert: 0o644, filepath.Join(dir, CAKeyFile): 0o600, dir: 0o700} {
			if info, err := os.Stat(file); err != nil || info.Mode().Perm() != want {
				t.Errorf("%s: got %v, %v; want %v", file, info.Mode(), err, want)
			}
		}
	}
}

// Init doesn't overwrite anything, and writes nothing if it returns an error.
func TestInitRefuses(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tls")
	initialize(t, dir, now, certificate.Machine{"a"})
	before, err := os.ReadFile(filesOf(dir, "a").Key)
	if err != nil {
		t.Fatal(err)
	}
	for want, machines := range map[string][]certificate.Machine{
		"exists; to replace":         {{"new"}, {"a"}},
		"two machines are called b":  {{"b"}, {"b", "10.0.0.1"}},
		`"10.0.0.1:5050" is neither`: {{"new", "10.0.0.1:5050"}},
		`"../x" is neither`:          {{"../x"}},
		`"" is neither`:              {{""}},
		"a machine has no name":      {{}},
	} {
		if _, err := Init(dir, machines, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", machines, err, want)
		}
	}
	if _, err := Init(dir, []certificate.Machine{{"new"}}, now.Add(2*caValidity)); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("expired CA: got %v", err)
	}
	after, err := os.ReadFile(filesOf(dir, "a").Key)
	if err != nil || string(after) != string(before) {
		t.Errorf("the key of a has changed: %v", err)
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 3 { // a, ca.key, ca.pem
		t.Errorf("got %v in the folder, want 3 entries", entries)
	}
}

// Init returns an error if the key of the CA is missing or belongs to another CA.
func TestInitNeedsTheKeyOfItsCA(t *testing.T) {
	t.Parallel()
	ours, theirs := t.TempDir(), t.TempDir()
	initialize(t, ours, now, certificate.Machine{"a"})
	initialize(t, theirs, now, certificate.Machine{"a"})
	key := filepath.Join(ours, CAKeyFile)
	if err := os.Rename(filepath.Join(theirs, CAKeyFile), key); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(ours, []certificate.Machine{{"b"}}, now); err == nil || !strings.Contains(err.Error(), "is not the key of") {
		t.Errorf("key of another CA: got %v", err)
	}
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(ours, []certificate.Machine{{"b"}}, now); err == nil || !strings.Contains(err.Error(), "read the CA's key") {
		t.Errorf("missing key: got %v", err)
	}
}

func TestInitRefusesAnOpenFolder(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tls")
	initialize(t, dir, now, certificate.Machine{"stranger"})
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(dir, []certificate.Machine{{"master1"}}, now); err == nil || !strings.Contains(err.Error(), "all users can write") {
		t.Errorf("got %v, want an error: anybody could have put that CA there", err)
	}
}
