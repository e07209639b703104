//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Vault is a server in development mode, from conda-forge's package. It has version 2 of the KV engine at secret/.
type Vault struct {
	*Daemon
	URL string
	// UnsealKey unseals the server after `vault operator seal`.
	UnsealKey string
	// ClientEnv holds the environment variables that let a Cluster.Script run the `vault` command with the root token.
	ClientEnv []string
}

// StartVault starts a server on loopback that ends with the test.
func StartVault(t *testing.T) *Vault {
	t.Helper()
	cache, _ := os.UserCacheDir()
	bin := filepath.Join(cache, "mezzo-test/vault/bin")
	if !Exists(filepath.Join(bin, "vault")) {
		t.Fatalf("%s has no Vault: run `scripts/deps vault`", bin)
	}
	dir, address := t.TempDir(), FreeAddress(t)
	v := &Vault{Daemon: NewDaemon(t, "vault", dir), URL: "http://" + address}
	// Vault must not look for updates, report its usage, or start a D-Bus daemon.
	v.Env = []string{"CHECKPOINT_DISABLE=1", "OPTOUT_LICENSE_REPORTING=true", "DBUS_SESSION_BUS_ADDRESS=disabled:", "HOME=" + dir}
	v.ClientEnv = append([]string{"VAULT_ADDR=" + v.URL, "VAULT_TOKEN=root", "PATH=" + bin + ":" + Suite.Bin + ":" + os.Getenv("PATH")}, v.Env...)
	// Daemon expects to run mezzo, and appends its path to Through. This shell wrapper ignores the path and runs Vault instead.
	v.Through = []string{"sh", "-c", `exec "$0" server -dev -dev-no-store-token -dev-root-token-id=root -dev-listen-address="$1"`, bin + "/vault", address}
	t.Cleanup(func() {
		if v.Running() {
			v.Kill()
		}
	})
	v.Start()
	unsealKey := regexp.MustCompile(`Unseal Key: (\S+)\n`)
	Within(t, 3*Timeout, "Vault is ready", func() error {
		found := unsealKey.FindStringSubmatch(v.Output())
		if found == nil {
			return fmt.Errorf("it hasn't printed its key; running: %t", v.Running())
		}
		v.UnsealKey = found[1]
		return nil
	})
	return v
}
