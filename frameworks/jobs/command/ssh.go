package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/container/sshmount"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// sshEntry is a workspace's block in the ssh config. Host key checks are off, because the ProxyCommand verifies the cluster's certificate.
const sshEntry = `Host %s
  ProxyCommand %s
  StrictHostKeyChecking no
  UserKnownHostsFile /dev/null
  LogLevel ERROR
  ServerAliveInterval 30
`

func (a *app) newSSHConfig() *cobra.Command {
	c := command("ssh-config", "Add your workspace to ~/.ssh/config, for ssh, scp, rsync and editors",
		"mezzo workspace ssh-config\nmezzo workspace ssh-config --team speech", func(ctx context.Context, _ []string) error {
			if _, err := a.chosenWorkspace(ctx, nil); err != nil {
				return err
			}
			host, proxy := a.sshHost()
			if err := installSSHEntry(host, fmt.Sprintf(sshEntry, host, quoteProxyCommand(runtime.GOOS, proxy))); err != nil {
				return fmt.Errorf("write the configuration of ssh: %w", err)
			}
			say("Wrote ~/.ssh/mezzo/%s, which ~/.ssh/config includes. To connect: ssh %[1]s", host)
			return nil
		})
	return c
}

// sshHost returns a workspace's host name and its ProxyCommand. Editors run that command in another folder, without the shell's
// variables, and perhaps after the user has logged in to another cluster. So the command spells out every path and login setting.
func (a *app) sshHost() (host string, proxy []string) {
	self, _ := os.Executable() // it works on all supported systems
	proxy = []string{self, "workspace", "ssh-proxy"}
	add := func(flag, value string) {
		if value == "" {
			return
		}
		if strings.HasSuffix(flag, "-file") {
			value, _ = filepath.Abs(value) // the file was already read, so its path is valid
		}
		proxy = append(proxy, flag+"="+value)
	}
	saved, found, _ := a.logins.Saved() // ignore the error: connect would already have reported it
	if found {
		add("--login", saved.Name)
	} else {
		add("--master", strings.Join(a.login.Masters, ","))
	}
	add("--team", a.team)
	add("--scheduler", a.schedulers)
	add("--principal", a.login.Principal)
	add("--ca-file", a.login.CAFile)
	add("--secret-file", a.login.SecretFile)
	add("--token-file", a.login.TokenFile)
	host = "workspace-" + a.team + "-" + cmp.Or(saved.Name, a.login.Masters[0])
	return regexp.MustCompile(`[^a-z0-9.]+`).ReplaceAllString(strings.ToLower(host), "-"), proxy
}

// quoteProxyCommand quotes a command so that neither the shell nor ssh expands anything in it, such as ssh's token %h.
func quoteProxyCommand(system string, command []string) string {
	var words []string
	for _, word := range command {
		if system == "windows" {
			words = append(words, `"`+word+`"`)
		} else {
			words = append(words, shell.Quote(word))
		}
	}
	return strings.ReplaceAll(strings.Join(words, " "), "%", "%%")
}

// installSSHEntry writes a host's entry to its own file in ~/.ssh/mezzo, and makes ~/.ssh/config include that folder's files.
func installSSHEntry(host, entry string) error {
	const include = "Include mezzo/*"
	home, err := os.UserHomeDir()
	if err != nil {
		return err
	}
	folder, config := filepath.Join(home, ".ssh", "mezzo"), filepath.Join(home, ".ssh", "config")
	if err := cmp.Or(os.MkdirAll(folder, 0o700), os.WriteFile(filepath.Join(folder, host), []byte(entry), 0o600)); err != nil {
		return err
	}
	text, err := os.ReadFile(config)
	if strings.Contains(string(text), include) || err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if target, err := filepath.EvalSymlinks(config); err == nil { // if the config is a symlink, write to its target
		config = target
	}
	// The Include goes first, because below a Host line it would apply only to that host.
	return atomicfile.Write(config, append([]byte(include+"\n\n"), text...), 0o600)
}

// sshScript starts the SSH server. The server has to leave its process group, because `mezzo exec` kills that group. A
// process can't leave a group that it leads, so the script runs the server as a child of the shell instead of using exec.
var sshScript = useEntrypoint + `server=$MESOS_SANDBOX/` + sshmount.File + `
if [ -x "$server" ]; then "$server"; exit; fi
echo "mezzo: this workspace has no SSH server; once an operator has upgraded its agent, stop the workspace and connect again" >&2`

func (a *app) newSSHProxy() *cobra.Command {
	c := command("ssh-proxy", "Connect ssh to your workspace, as its ProxyCommand", "", func(ctx context.Context, _ []string) error {
		w, err := a.myWorkspace(ctx)
		if err != nil {
			return err
		}
		s, err := w.ensureRunning(ctx)
		if err != nil {
			return err
		}
		server := jobtask.Command{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
		if code := w.runScript(ctx, s, sshScript, server); code != 0 {
			return exitError{code: code}
		}
		return nil
	})
	c.Hidden = true
	return c
}
