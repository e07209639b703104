package machine

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// signIn saves the administrator's login for this process's user. Under sudo, it also saves a login for the invoking user,
// who may run the next command without sudo. The cluster works without these logins, so signIn only prints its errors.
func (m *Machine) signIn(ctx context.Context, r *record, name, principal, secret string) {
	caller := os.Getenv("SUDO_USER")
	inRootsFolder := os.Getenv(savedlogin.FolderVariable) != "" && ownsLogins() // the user explicitly chose a folder that we own
	if !isRoot() || caller == "root" || inRootsFolder {
		caller = ""
	}
	if caller == "" || ownsLogins() { // under `sudo -E`, skip root's login, because it would be saved in the invoking user's home
		m.reportSignIn("you", m.saveLogin(r, name, principal, secret))
	}
	if caller != "" {
		m.reportSignIn("the user "+caller, m.signInAs(ctx, caller, r, name, principal, secret))
	}
}

func (m *Machine) reportSignIn(who string, err error) {
	if err != nil {
		m.say("Could not sign %s in: %v. Use `mezzo login`.", who, err)
	}
}

// ownsLogins reports whether this user owns the folder for saved logins. If the folder doesn't exist, it checks the nearest parent.
func ownsLogins() bool {
	dir, err := savedlogin.Folder()
	if err != nil {
		return false
	}
	for !exists(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return ownfolder.Check(dir) == nil
}

func (m *Machine) saveLogin(r *record, name, principal, secret string) error {
	ca, err := os.ReadFile(m.caFile(r))
	if err != nil {
		return err
	}
	return savedlogin.Save(savedlogin.Login{
		Name: savedlogin.FreeName(name, string(ca)), Masters: []string{"https://" + r.at(masterPort)}, CA: string(ca),
		Principal: principal, Secret: secret,
	})
}

// signInAs runs `mezzo login` as another user. Root mustn't write to that user's home directly, because root would follow symlinks there.
func (m *Machine) signInAs(ctx context.Context, account string, r *record, name, principal, secret string) error {
	who, err := user.Lookup(account)
	if err != nil {
		return err
	}
	uid, _ := strconv.ParseUint(who.Uid, 10, 32) // can't fail: user and group IDs are numbers on Unix
	gid, _ := strconv.ParseUint(who.Gid, 10, 32)
	input, err := pipeFor(int(uid), secret) //nolint:gosec // a user ID fits in an int
	if err != nil {
		return err
	}
	defer input.Close()
	cmd := exec.CommandContext(ctx, config.Program(m.programs, "mezzo"), "login", r.at(masterPort),
		"--fingerprint", r.Fingerprint, "--principal", principal, "--secret-file", "/dev/stdin")
	if name != r.Address {
		cmd.Args = append(cmd.Args, "--name", name)
	}
	cmd.Stdin, cmd.Dir, cmd.Env = input, "/", []string{"HOME=" + who.HomeDir}
	if !ownsLogins() { // the environment is the invoking user's, as with `sudo -E`, so pass on that user's folder settings
		cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+os.Getenv("XDG_CONFIG_HOME"), savedlogin.FolderVariable+"="+os.Getenv(savedlogin.FolderVariable))
	}
	runAs(cmd, uint32(uid), uint32(gid))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// pipeFor returns a pipe that holds a short text. The pipe belongs to uid, so that this user can reopen it as /dev/stdin.
func pipeFor(uid int, text string) (*os.File, error) {
	out, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	_ = out.Chown(uid, -1) // only Linux needs and allows chown on a pipe
	_, _ = in.WriteString(text + "\n")
	return out, nil
}
