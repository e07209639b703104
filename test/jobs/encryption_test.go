//go:build linux

package jobs

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const password = "correct-horse-battery"

func newKey(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(path, []byte(rand.Text()+rand.Text()+"\r\n"), 0o600))
	return path
}

func giveKey(t *testing.T, s *cluster.Jobs, key string) {
	config, err := os.ReadFile(s.Config)
	must(t, err)
	must(t, os.WriteFile(s.Config, fmt.Appendf(config, "encryption_key_file = %q\n", key), 0o600))
}

// revealing returns the files in a folder that contain the password, in plain text or in base64.
func revealing(t *testing.T, dir string) (found []string) {
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		data, _ := os.ReadFile(path) // this fails for a folder, or for a file that a scheduler has just removed
		if bytes.Contains(data, []byte(password)) || bytes.Contains(data, []byte(base64.StdEncoding.EncodeToString([]byte(password)))) {
			found = append(found, path)
		}
		return nil
	}))
	return found
}

// checkPassword runs a job that fails unless it gets the secret.
func (u *user) checkPassword(name string) {
	u.t.Helper()
	says(u.t, u.run(name, fmt.Sprintf(`type = "batch";  task {;  command = "test $P = %s";  secret "db" { env = "P" };  }`, password)), 0)
}

// The schedulers get the key one by one, and each is killed while it encrypts.
func TestEncryption(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	all := startGroup(c, 3, rootTeam)
	u := newUser(t, leader.Login{}, all...)
	u.leader()
	all[0].AwaitLog("secrets are stored unencrypted")
	secrets := map[string][]byte{"db": []byte(password), "large": bytes.Repeat([]byte(password), 20_000)}
	must(t, u.client.Post(t.Context(), "/v1/jobs", job.Submission{Secrets: secrets}, &job.Receipt{}))
	says(t, u.run("a", sleeper), 0)
	first := ids(u.serving("a", 1))[0]
	key := newKey(t)
	for n, s := range all {
		cluster.Eventually(t, "the scheduler has the password", func() error {
			if len(revealing(t, s.DataDir)) == 0 {
				return os.ErrNotExist
			}
			return nil
		})
		s.Kill()
		giveKey(t, s, key)
		for s.Start(); s.Running() && !cluster.Exists(s.DataDir+"/store.encrypting") && !cluster.Exists(s.DataDir+"/store/key-id"); {
			continue // don't sleep, or the encryption could finish before the kill
		}
		s.Kill()
		s.Start()
		u.leader()
		u.checkPassword(fmt.Sprint("check", n))
		if found := revealing(t, s.DataDir); len(found) > 0 {
			t.Errorf("the password is in %q", found)
		}
	}
	u.grows(2, first)

	t.Log("only the key restores a backup")
	backup, last := filepath.Join(t.TempDir(), "backup"), all[2]
	says(t, u.mezzo("job", "scheduler", "backup", backup), 0, "It's encrypted")
	if len(revealing(t, filepath.Dir(backup))) > 0 {
		t.Error("the password is in the backup")
	}
	for _, s := range all {
		s.Kill()
	}
	restored := c.NewJobs(rootTeam)
	says(t, u.mezzo("job", "scheduler", "restore", restored.Config, backup), 1, "set encryption_key_file")
	other := newKey(t)
	giveKey(t, restored, other)
	says(t, u.mezzo("job", "scheduler", "restore", restored.Config, backup), 1, "a key that isn't in encryption_key_file")
	says(t, u.mezzo("job", "scheduler", "validate", last.Config), 0)
	must(t, os.Rename(key, other))
	says(t, u.mezzo("job", "scheduler", "restore", restored.Config, backup), 0)
	restored.Start()
	newUser(t, leader.Login{}, restored).checkPassword("restored")

	says(t, u.mezzo("job", "scheduler", "validate", last.Config), 1, "read encryption_key_file")
	must(t, os.WriteFile(key, []byte(strings.Repeat("a", 64)), 0o600))
	says(t, u.mezzo("job", "scheduler", "validate", last.Config), 1, "a key that isn't in encryption_key_file")
	says(t, u.mezzo("job", "scheduler", last.Config), 1, "a key that isn't in encryption_key_file")
}
