package account

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func (u userCommands) newPasswd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "passwd [NAME]", Short: "Change your secret, or another user's", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Replaces a secret with a random one, which it prints, or with one that you choose. Everybody can change their own secret, and
their saved login then has the new one. Browser sessions and open streams that began with the old secret end.`,
		Example: "  mezzo user passwd --ask    # your own\n  mezzo user passwd alice    # as an administrator",
	}
	var source secretFlags
	source.add(cmd)
	return u.running(cmd, func(d directory, args []string) error {
		name := append(args, d.caller)[0]
		if name == "" {
			return cli.UsageError{Err: errors.New("you aren't signed in as a user, so name one")}
		}
		secret, err := source.get(cmd.Context())
		if err != nil {
			return err
		}
		if name == d.caller {
			err = d.setOwnHash(cmd.Context(), secret.hash)
		}
		// The master refuses setOwnHash unless the caller signed in with the old secret. An admin can still use setHash.
		if name != d.caller || len(args) > 0 && leader.IsStatus(err, http.StatusForbidden) {
			err = d.setHash(cmd.Context(), name, secret.hash)
		}
		if errors.Is(err, leader.ErrUncertain) {
			return errors.Join(err, secret.show(cmd, u.options, name, "The secret of "+name+" may have changed."))
		}
		if err != nil {
			return err
		}
		var saving error
		if d.caller != "" {
			saving = updateSaved(u.options, name, secret.text)
		}
		return errors.Join(secret.show(cmd, u.options, name, "Changed the secret of "+name+"."), saving)
	})
}

func (d directory) setHash(ctx context.Context, name string, hash user.Hash) error {
	return d.edit(ctx, "change the secret of user "+name, func(users map[string]user.User, _ team.Document) error {
		old, found := users[name]
		if !found {
			return noSuchUser(name, users)
		}
		users[name] = user.User{Hash: hash, Groups: old.Groups}
		return nil
	})
}

// setOwnHash changes the caller's own secret. The caller doesn't need permission to write to the user database.
func (d directory) setOwnHash(ctx context.Context, hash user.Hash) error {
	body, _ := json.Marshal(user.SecretChange{Hash: hash}) // can't fail
	return d.client().Post(ctx, user.SecretPath, body)
}

// ReplaceAdminSecrets gives each administrator the secret in dir/NAME.secret. It first creates the files that are missing, so nobody is
// locked out if it's killed. The client and the saved logins go on with the new secrets.
func ReplaceAdminSecrets(ctx context.Context, o *cli.Options, c *leader.Client, dir string) error {
	secrets, d := map[string]string{}, directory{documents: replica.Client{Masters: c}}
	err := d.edit(ctx, "replace the administrators' secrets", func(users map[string]user.User, teams team.Document) (err error) {
		for _, name := range administrators(users, teams) {
			if secrets[name], err = openSecret(filepath.Join(dir, url.QueryEscape(name)+".secret")); err != nil {
				return fmt.Errorf("save the new secret of %s: %w", name, err)
			}
			if !users[name].Hash.Matches(secrets[name]) {
				users[name] = user.User{Hash: user.QuickHash(secrets[name]), Groups: users[name].Groups}
			}
		}
		return atomicfile.SyncDir(dir)
	})
	if err != nil {
		return err
	}
	for name, secret := range secrets {
		c.ReplaceSecret(name, secret)
		err = errors.Join(err, updateSaved(o, name, secret))
	}
	return err
}

// openSecret returns the secret in a file. If there is no such file, it creates one with a random secret.
func openSecret(path string) (string, error) {
	if secret, err := readSecret(path); !errors.Is(err, fs.ErrNotExist) {
		return secret, err
	}
	secret := rand.Text()
	return secret, atomicfile.SaveBackup(path, []byte(secret+"\n"))
}

// updateSaved updates the secret in each locally saved login that has the given user name and is for the current cluster.
func updateSaved(o *cli.Options, name, secret string) error {
	return EditSaved(o, func(l *savedlogin.Login) {
		if l.Principal == name && l.Secret != "" {
			l.Secret = secret
		}
	})
}

// EditSaved changes all saved logins for the command's cluster, after the cluster itself has changed.
func EditSaved(o *cli.Options, change func(*savedlogin.Login)) error {
	used, found, err := o.Logins.Saved()
	if !found {
		return err
	}
	for _, l := range allSaved() {
		if l.CA != used.CA || !isSameCluster(l, used) { // anybody can claim a lineage, so secrets need the very same CA
			continue
		}
		change(&l)
		if err := l.Store(); err != nil {
			return fmt.Errorf("the cluster has changed, but your login %q hasn't: %w", l.Name, err)
		}
	}
	return nil
}

// allSaved returns the saved logins that can be read.
func allSaved() (all []savedlogin.Login) {
	for _, name := range savedlogin.Names() {
		if l, err := savedlogin.Load(name); err == nil {
			all = append(all, l)
		}
	}
	return all
}

// isSameCluster reports whether two logins share their CAs' lineage and a master. That CA alone may sign for several clusters.
func isSameCluster(a, b savedlogin.Login) bool {
	for _, master := range b.Masters {
		if a.Lineage() == b.Lineage() && a.HasMasters(master) {
			return true
		}
	}
	return false
}
