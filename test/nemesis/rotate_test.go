//go:build linux

package nemesis

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// keys are what a rotation replaces.
type keys struct{ key, ca string }

// keyFiles checks the result of a rotation, in all rounds that follow it.
type keyFiles struct {
	*game

	old, current keys
}

// rotate replaces the cluster's keys during faults. Afterward, clients trust only the new CA.
func (g *game) rotate(_ *machine, dice int) func() {
	master := g.machines[g.masterMachines()[0]]
	old := keys{master.read(machineDir + "/cluster.key"), master.read(machineDir + "/tls/ca.pem")}
	var result struct {
		Folder string
		Absent []string
	}
	o := &operation{game: g, name: "rotate"}
	if refusesLinks(g.t, old.ca) {
		o.onStep = func() { g.trustSavedCAs(old.ca) }
	}
	rotated := o.operate(dice, func(ctx context.Context) error {
		out, err := o.run(ctx, "--save", filepath.Join(g.dir, "keys"))
		if result.Absent = nil; err == nil {
			err = json.Unmarshal(out, &result)
		}
		if err == nil && len(result.Absent) > 0 { // they still trust the old CA
			return fmt.Errorf("these machines haven't taken part: %v", result.Absent)
		}
		return err
	})
	if !rotated {
		return nothing
	}
	saved := func(name string) string {
		return strings.TrimSpace(string(content(g.t, filepath.Join(result.Folder, name))))
	}
	current := keys{saved("cluster.key"), saved("ca.pem")}
	if strings.Contains(current.key, old.key) || strings.Contains(current.ca, old.ca) {
		g.breach(operationsHold, "%s has the old key or the old CA", result.Folder)
	}
	g.trust(current.ca)
	g.workloads = append(g.workloads, &keyFiles{game: g, old: old, current: current})
	return nothing
}

// refusesLinks reports whether clients can't get from a CA to the next one. The CAs of release 0.3.0 are like that.
func refusesLinks(t *testing.T, ca string) bool {
	t.Helper()
	block, _ := pem.Decode([]byte(ca))
	cert, err := x509.ParseCertificate(block.Bytes)
	must(t, err)
	return cert.MaxPathLenZero
}

// trustSavedCAs hands out the CAs that the command has saved so far, along with the old one.
func (g *game) trustSavedCAs(cas string) {
	files, _ := filepath.Glob(filepath.Join(g.dir, "keys", "*", "ca.pem"))
	for _, file := range files {
		cas += "\n" + string(content(g.t, file))
	}
	g.trust(cas)
}

func (k *keyFiles) start() {}
func (k *keyFiles) judge() {}

// whole returns an error unless each machine has only the new keys, and each master accepts only those.
func (k *keyFiles) whole(ctx context.Context, _ time.Duration) (err error) {
	for n, m := range k.machines {
		want := map[string]string{"agent/joined-ca.pem": k.current.ca, "cluster.key": ""}
		if k.hasMaster(n) {
			want["cluster.key"], want["tls/ca.pem"] = k.current.key, k.current.ca
			err = errors.Join(err, k.checkMaster(ctx, address(n, masterPort)))
		}
		for file, text := range want {
			if m.read(machineDir+"/"+file) != text {
				err = errors.Join(err, fmt.Errorf("%s on %s isn't as the rotation should have left it", file, m.name))
			}
		}
	}
	return err
}

// checkMaster signs in as a job scheduler, whose secret derives from the cluster's key.
func (k *keyFiles) checkMaster(ctx context.Context, master string) error {
	signIn := func(key string) error {
		return k.newLogin(team.Scheduler, team.Secret([]byte(key), team.Scheduler)).get(ctx, master, "/documents/mezzo/schedulers", nil)
	}
	if err := signIn(k.old.key); !leader.IsStatus(err, http.StatusUnauthorized) {
		return fmt.Errorf("%s doesn't refuse the old key: %v", master, err)
	}
	return signIn(k.current.key)
}

func (k *keyFiles) finish(ctx context.Context) error { return k.whole(ctx, 0) }
