//go:build linux

package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const thisPlatform = "linux/" + runtime.GOARCH

func fileText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// programWith writes a program named hook-site into a new folder.
func programWith(t *testing.T, content []byte) string {
	t.Helper()
	syscall.ForkLock.RLock() // a fork by another test would inherit the open file, and executing it would fail with ETXTBSY
	defer syscall.ForkLock.RUnlock()
	path := filepath.Join(t.TempDir(), "hook-site")
	if err := os.WriteFile(path, content, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// siteVersion returns a copy of hook-site with a new version, which must have five characters. It patches the binary to avoid compiling.
func siteVersion(t *testing.T, version string) string {
	t.Helper()
	return programWith(t, bytes.ReplaceAll([]byte(fileText(t, filepath.Join(cluster.Suite.Bin, "hook-site"))), []byte("0.1.0"), []byte(version)))
}

// riscvVersion returns the header of a program for linux/riscv64, followed by a version.
func riscvVersion(t *testing.T, version string) string {
	t.Helper()
	header := make([]byte, 64)
	copy(header, "\x7fELF\x02\x01\x01")
	binary.LittleEndian.PutUint16(header[18:], 243)
	return programWith(t, append(header, version...))
}

// sourceBlock returns a plugin block for the hook "site".
func sourceBlock(source, version, key, more string) string {
	return fmt.Sprintf("plugin \"hook\" \"site\" {\n  source = %q\n  version = %q\n  trusted_keys = [%q]\n  %s\n}\n", source, version, key, more)
}

// sourceConfig writes an agent's configuration with some plugin blocks, for commands that start no daemon.
func sourceConfig(t *testing.T, dir, blocks string) string {
	t.Helper()
	return cluster.Write(t, dir, "agent.hcl", fmt.Sprintf("agent {\n  masters = [%q]\n  work_dir = %q\n}\n%s", cluster.FreeAddress(t), dir+"/work", blocks))
}

// untag removes a version of acme/hook-site, as a registry's administrator can.
func untag(t *testing.T, r *cluster.Registry, version string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(r.Dir, "docker/registry/v2/repositories/acme/hook-site/_manifests/tags", version)); err != nil {
		t.Fatal(err)
	}
}

// A published version contains the plugin's schema and one program per platform, and minisign accepts the version's signature.
func TestPublish(t *testing.T) {
	t.Parallel()
	r, v, dir := cluster.StartRegistry(t), cluster.NewVendor(t), t.TempDir()
	source := r.Address + "/acme/hook-site"
	programs := map[string]string{
		thisPlatform: siteVersion(t, "1.0+a"), "linux/riscv64": riscvVersion(t, "1.0+a"), "any": programWith(t, []byte("#!/bin/sh\n")),
	}
	for range 2 { // repeating it changes nothing
		v.Publish(t, source, "1.0+a", programs[thisPlatform], "linux/riscv64="+programs["linux/riscv64"], programs["any"])
	}
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "publish", "--key", v.KeyFile, source+":1.0+a", programs[thisPlatform]), 1, "publish a new version")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "copy", source+":2.0.0", dir), 1, source+":2.0.0: there is no such version")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "copy", source+":1.0+a", dir), 0)
	dir = filepath.Join(dir, "1.0+a")
	text := fileText(t, filepath.Join(dir, "plugin.json"))
	signed := decode[struct{ Platforms map[string]string }](t, text).Platforms
	for platform, program := range programs {
		want := cluster.Checksum(t, program)
		if got := cluster.Checksum(t, filepath.Join(dir, strings.ReplaceAll(platform, "/", "-"))); got != want || signed[platform] != want {
			t.Errorf("%s: published %s, got %s, and %s is signed", platform, want, got, signed[platform])
		}
	}
	if !strings.Contains(text, `"required_labels"`) {
		t.Errorf("the schema is missing: %s", text)
	}
	verify := "minisign -H -Vm plugin.json -P " + v.Key
	mustDo(t, dir, verify)
	mustSay(t, vendor(t, dir, "echo >>plugin.json\n"+verify), 1, "Signature verification failed")
}

// A vendor can use minisign's keys, and sign with minisign itself.
func TestPublishWithMinisign(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mustDo(t, dir, "minisign -G -W -p a.pub -s a.key\nminisign -G -W -p b.pub -s b.key\n"+
		"mezzo plugin publish --key a.key ./hook-site:0.1.0 "+cluster.Suite.Bin+"/hook-site\nminisign -Vm hook-site/0.1.0/plugin.json -p a.pub")
	config := sourceConfig(t, dir, sourceBlock(dir+"/hook-site", "0.1.0", fileText(t, dir+"/b.pub"), ""))
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "lock", config), 1, `hook "site"`, "wrong signature", "isn't in trusted_keys")
	mustDo(t, dir, "minisign -Sm hook-site/0.1.0/plugin.json -s b.key")
	locks(t, config)
	mustSay(t, vendor(t, dir, "echo >>hook-site/0.1.0/plugin.json\nmezzo plugin lock agent.hcl"), 1, "wrong signature: plugin.json isn't what the key")
}

// A refused `mezzo plugin publish` says why, and writes nothing.
func TestPublishRefused(t *testing.T) {
	t.Parallel()
	v, dir := cluster.NewVendor(t), t.TempDir()
	own, to := filepath.Join(cluster.Suite.Bin, "hook-site"), dir+"/hook-site:0.1.0"
	public := strings.TrimSuffix(v.KeyFile, ".key") + ".pub"
	for _, c := range []struct {
		status int
		want   string
		args   []string
	}{
		{2, "no key given", []string{"--key=", to, own}},
		{2, "no version given", []string{dir, own}},
		{2, "is neither a repository", []string{"hook-site:0.1.0", own}},
		{2, "is not an exact version", []string{dir + ":..", own}},
		{1, "is not a secret key", []string{"--key", public, to, own}},
		{1, "it's version 0.1.0, not 0.2.0", []string{dir + ":0.2.0", own}},
		{1, "doesn't contain the version 0.1.0", []string{to, own, riscvVersion(t, "0.0.9")}},
		{1, "not for windows/amd64", []string{to, "windows/amd64=" + own}},
		{1, "are both for " + thisPlatform, []string{to, own, own}},
		{1, "neither a program", []string{to, own, public}},
		{1, "--describe", []string{to, riscvVersion(t, "0.1.0")}},
		{1, "connection refused", []string{cluster.FreeAddress(t) + "/acme/hook-site:0.1.0", own}},
	} {
		mustSay(t, cluster.Command(t, "mezzo", append([]string{"plugin", "publish", "--key", v.KeyFile}, c.args...)...), c.status, c.want)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v, %v", left, err)
	}
	before := fileText(t, v.KeyFile)
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "keygen", strings.TrimSuffix(v.KeyFile, ".key")), 1, "file exists")
	if fileText(t, v.KeyFile) != before {
		t.Error("keygen replaced a key")
	}
}

// Vendors sign in to a registry with the credentials that `docker login` saved. Daemons use the file in their docker_config setting.
func TestPublishWithLogin(t *testing.T) {
	t.Parallel()
	v, dir := cluster.NewVendor(t), t.TempDir()
	users := cluster.Write(t, dir, "htpasswd", "acme:$2b$04$Mhg8mDJ1049eD5DmxqjF4OUDVDswC7jlB65eCBHN/SFe5MvC/X4wC\n") // password: secret
	r := cluster.StartRegistry(t, "REGISTRY_AUTH=htpasswd", "REGISTRY_AUTH_HTPASSWD_REALM=test", "REGISTRY_AUTH_HTPASSWD_PATH="+users)
	source := r.Address + "/acme/hook-site"
	login := func(password string) string {
		return cluster.Write(t, dir, "config.json", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, r.Address, base64.StdEncoding.EncodeToString([]byte("acme:"+password))))
	}
	publish := fmt.Sprintf("DOCKER_CONFIG=. mezzo plugin publish --key %s %s:0.1.0 %s/hook-site", v.KeyFile, source, cluster.Suite.Bin)
	mustSay(t, vendor(t, dir, publish), 1, "401 Unauthorized", "docker login")
	login("wrong")
	mustSay(t, vendor(t, dir, publish), 1, "401 Unauthorized", "docker login")
	credentials := login("secret")
	mustDo(t, dir, publish)

	config := sourceConfig(t, dir, sourceBlock(source, "0.1.0", v.Key, ""))
	mustDo(t, dir, "DOCKER_CONFIG=. mezzo plugin lock agent.hcl")
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", config), 1, "401 Unauthorized", "docker_config")
	if err := os.Chmod(credentials, 0o600); err != nil { // now mezzo-fetch can read the file only before it drops root privileges
		t.Fatal(err)
	}
	sourceConfig(t, dir, sourceBlock(source, "0.1.0", v.Key, fmt.Sprintf("registry { docker_config = %q }", credentials)))
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", config), 0)
}

// For a plugin with a source, the lock file pins each platform's checksum from the signed statement.
// If no plugin has a source, the lock file stays at format 1.
func TestLockSource(t *testing.T) {
	t.Parallel()
	r, v, dir := cluster.StartRegistry(t), cluster.NewVendor(t), t.TempDir()
	source, own := r.Address+"/acme/hook-site", filepath.Join(cluster.Suite.Bin, "hook-site")
	type lockFile struct {
		Format  int
		Plugins map[string]struct{ Platforms map[string]string }
	}
	const local = "plugin \"isolator\" \"cgroups\" {}\n"
	config := sourceConfig(t, dir, local)
	if text := fileText(t, locks(t, config)); decode[lockFile](t, text).Format != 1 || strings.Contains(text, `"platforms"`) {
		t.Errorf("without a source: %s", text)
	}
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", "--offline", config), 0)

	script, riscv := programWith(t, []byte("#!/bin/sh\nexit 1\n")), riscvVersion(t, "0.1.0") // both fail if run, so locking must run neither
	v.Publish(t, source, "0.1.0", "--describe", own, script, riscv)
	sourceConfig(t, dir, local+sourceBlock(source, "0.1.0", v.Key, "config { required_label = [] }"))
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", "--offline", config), 1, "Version not locked")
	path := locks(t, config)
	text := fileText(t, path)
	want := map[string]string{"any": cluster.Checksum(t, script), "linux/riscv64": cluster.Checksum(t, riscv)}
	if lock := decode[lockFile](t, text); lock.Format != 2 || !maps.Equal(lock.Plugins["hook site"].Platforms, want) {
		t.Errorf("want the platforms %v: %s", want, text)
	}
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", "--offline", config), 1, `"required_labels"`)

	untag(t, r, "0.1.0")
	v.Publish(t, source, "0.1.0", own)
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "lock", config), 1, `hook "site"`, "the tag has moved")
	if now := fileText(t, path); now != text {
		t.Errorf("the lock file has followed the tag: %s", now)
	}
	// A signature is good for one plugin and one version.
	mustDo(t, dir, "mezzo plugin copy "+source+":0.1.0 ./other\ncp -r other/0.1.0 other/0.2.0")
	sourceConfig(t, dir, sourceBlock(dir+"/other", "0.2.0", v.Key, ""))
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "lock", config), 1, `the tag has moved: it has version "0.1.0"`)
	sourceConfig(t, dir, strings.Replace(sourceBlock(dir+"/other", "0.1.0", v.Key, ""), `"site"`, `"other"`, 1))
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "lock", config), 1, `it's another plugin: "site"`)
}

// `mezzo plugin lock` runs a local program as root only if the plugin's block has the program's checksum.
func TestLockWithoutRoot(t *testing.T) {
	t.Parallel()
	script := programWith(t, []byte("#!/bin/sh\n[ $(/usr/bin/id -u) = 0 ] && echo I am root >&2 || echo I am a user >&2\nexit 1\n"))
	lock := func(more string) cluster.Result {
		return cluster.Command(t, "mezzo", "plugin", "lock", sourceConfig(t, t.TempDir(), fmt.Sprintf("plugin \"hook\" \"site\" {\n  binary = %q\n  %s\n}\n", script, more)))
	}
	mustSay(t, lock(""), 1, "I am a user", "set sha256 in its block")
	mustSay(t, lock(`user = "root"`), 1, "I am a user")
	mustSay(t, lock(fmt.Sprintf("sha256 = %q", cluster.Checksum(t, script))), 1, "I am root")
	if err := os.Chmod(script, 0o700); err != nil {
		t.Fatal(err)
	}
	mustSay(t, lock(""), 1, "I am a user")
}

// If a plugin block's source settings have a mistake, the error names the line.
func TestSourceMistakes(t *testing.T) {
	t.Parallel()
	v, dir := cluster.NewVendor(t), t.TempDir()
	good := sourceConfig(t, dir, sourceBlock(dir+"/hook-site", "0.1.0", v.Key, "# more"))
	for want, change := range map[string][]string{
		"is neither a repository":        {dir + "/hook-site", "hook-site"},
		"is not an exact version":        {"0.1.0", "~> 0.1"},
		"Missing version":                {"version =", "#"},
		"No trusted key":                 {"trusted_keys =", "#"},
		"must be a public key":           {v.Key, "acme.pub"},
		"can't have binary":              {"# more", `binary = "hook-site"`},
		"only for plugins with a source": {"source =", "#"},
	} {
		mustSay(t, cluster.Command(t, "mezzo", "config", "validate", replaced(t, good, change...)), 1, "agent-changed.hcl:", want)
	}
}
