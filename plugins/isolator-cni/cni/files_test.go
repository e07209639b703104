//go:build linux

package cni

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Mesos reads every file in the folder, whatever its name.
func TestNetworksInAnyFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	single := func(name string) string { return `{"cniVersion":"1.0.0","name":"` + name + `","type":"bridge"}` }
	for file, content := range map[string]string{
		"plain": single("plain"), "net.config": single("config"), "list.cni": `{"cniVersion":"1.0.0","name":"list","plugins":[{"type":"bridge"}]}`,
		"usual.conf": single("usual"), "a-copy": single("usual"), "off.conf.disabled": single("off"), "off.json~": single("off"),
		".hidden": single("off"), "README": "text",
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, file := range map[string]string{"plain": "plain", "config": "net.config", "list": "list.cni", "usual": "usual.conf"} {
		if n, err := findNetwork(dir, name); err != nil || filepath.Base(n.file) != file || n.list.Plugins[0].Network.Type != "bridge" {
			t.Errorf("network %s: %v, %v", name, n, err)
		}
	}
	const want = "the networks of this machine are usual, list, config, plain (ignored files: .hidden, README, a-copy, off.conf.disabled, off.json~)"
	if _, err := findNetwork(dir, "off"); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("a network that is set aside: %v", err)
	}
}
