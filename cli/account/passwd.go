package account

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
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
			saving = u.updateSaved(name, secret.text)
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

// updateSaved updates the secret in each locally saved login that has the given user name and is for the current cluster.
func (u userCommands) updateSaved(name, secret string) error {
	used, found, err := u.options.Logins.Saved()
	if !found {
		return err
	}
	for _, l := range allSaved() {
		if l.Principal != name || l.Secret == "" || !isSameCluster(l, used) {
			continue
		}
		l.Secret = secret
		if err := l.Store(); err != nil {
			return fmt.Errorf("the secret has changed, but your login %q still has the old one: %w", l.Name, err)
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

// isSameCluster reports whether two logins share their CA and a master. The CA isn't enough, because it may sign for several clusters.
func isSameCluster(a, b savedlogin.Login) bool {
	for _, master := range b.Masters {
		if a.CA == b.CA && a.HasMasters(master) {
			return true
		}
	}
	return false
}
