//go:build linux

package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// RaftKey writes a new key for masters into a folder, and returns its path.
func RaftKey(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "raft.key")
	if err := os.WriteFile(path, []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// StartThreeMasters runs `mezzo local --masters 3`, and returns their addresses. The cluster's Address is that of the last known leader.
func StartThreeMasters(t *testing.T, s Site) (c *Cluster, all []string) {
	t.Helper()
	host := fmt.Sprintf("127.%d.%d.1", 1+mathrand.N(254), mathrand.N(256)) // all its ports are free
	s.Master += "\n" + `election_timeout = "2s"`
	c, all = New(t, s), []string{host + ":5050", host + ":5060", host + ":5070"}
	c.Address, c.masters = all[0], all
	text := regexp.MustCompile(`sha256 = .*`).ReplaceAllString(c.MasterConfig()+c.AgentConfig(c.Agents[0]), "")
	d := NewDaemon(t, "local", c.Dir, "local", "--masters", "3", Write(t, c.Dir, "local.hcl", text))
	c.Master, c.Agents[0].Daemon = d, d
	d.Start()
	t.Cleanup(func() {
		d.End(syscall.SIGTERM)
		c.CheckNothingLeft(c.Agents[0])
	})
	c.AwaitLeader(all, "")
	return c, all
}

// AwaitLeader waits until a master other than not is the leader and has the agent.
func (c *Cluster) AwaitLeader(all []string, not string) {
	c.T.Helper()
	Eventually(c.T, "there is a leader", func() error {
		for _, address := range all {
			if m := map[string]float64{}; address != not && GetJSON(address, "/metrics/snapshot", &m, c.Site.Operator.Header()...) == nil && m["master/elected"] == 1 && m["master/slaves_active"] == 1 {
				c.Address = address
				return nil
			}
		}
		return errors.New("none is elected")
	})
}

// SignalMaster sends a signal to one of three masters.
func (c *Cluster) SignalMaster(address string, s syscall.Signal) {
	c.T.Helper()
	_, port, _ := strings.Cut(address, ":")
	text, _ := os.ReadFile(filepath.Join(c.Dir, "master-3", port+".pid"))
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err != nil || syscall.Kill(pid, s) != nil {
		c.T.Fatalf("can't signal the master at %s, process %q", address, text)
	}
}
