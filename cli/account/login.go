package account

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
)

const loginHelp = `Logs in to a cluster, and saves the login for all later commands. ADDRESS is that of any master; the port is 5050 unless you
give another. Without ADDRESS, it logs in again to the cluster of a saved login.

Before it sends a secret, it checks the cluster's CA against --fingerprint, or shows the fingerprint and asks you. A certificate that
your machine trusts needs no fingerprint. Then it asks for your name and secret, or uses single sign-on if the cluster has that.

Logins are saved in your configuration folder, such as ~/.config/mezzo, or in MEZZO_CONFIG_DIR. Flags and variables win over them.`

const masterPort = "5050"

type loginCommand struct {
	options                     *cli.Options
	name, fingerprint, provider string
	schedulers                  []string
}

// NewLogin returns the command `mezzo login`.
func NewLogin(o *cli.Options) *cobra.Command {
	c := &loginCommand{options: o}
	cmd := &cobra.Command{
		Use: "login [ADDRESS]", Short: "Log in to a cluster", Long: loginHelp, GroupID: "work", Args: cli.Args(cobra.MaximumNArgs(1)), RunE: c.run,
		Example: "  mezzo login 10.0.0.1\n  mezzo login 10.0.0.1 --fingerprint sha256:... --principal ci --secret-file ci.secret",
	}
	f := cmd.Flags()
	f.StringVar(&c.name, "name", "", "save the login under this `NAME` (default: the master's host)")
	f.StringVar(&c.fingerprint, "fingerprint", "", "trust the cluster's CA if it has this `FINGERPRINT`")
	f.StringVar(&c.provider, "provider", "", "`NAME` of the provider for single sign-on, if the cluster has several")
	f.StringSliceVar(&c.schedulers, "scheduler", nil, "`ADDRESS` of the job scheduler, if it doesn't run beside the masters; separate several by commas")
	cmd.AddCommand(newList(o), newUse(o))
	return cmd
}

func (c *loginCommand) run(cmd *cobra.Command, args []string) error {
	ctx := cmd.Context()
	if err := savedlogin.CheckName(c.name); err != nil && c.name != "" {
		return cli.UsageError{Err: err}
	}
	l, err := c.target(ctx, args)
	if err != nil {
		return err
	}
	if c.schedulers != nil {
		l.Schedulers = c.schedulers
	}
	if err := c.signIn(ctx, &l); err != nil {
		return err
	}
	if l.Name, err = c.chooseName(l); err != nil {
		return err
	}
	if err := savedlogin.Save(l); err != nil {
		return err
	}
	done := fmt.Sprintf("Logged in as %s. Commands now use the login %q.", l.Principal, l.Name)
	if l.Principal == "" {
		done = fmt.Sprintf("Commands now use the login %q, which has no credentials.", l.Name)
	}
	warnOfVariables(cmd)
	return c.options.Print(cmd.OutOrStdout(), cli.Rows{Notes: []string{done}, Value: describe(l, true)})
}

// target returns a login that identifies the cluster, but has no credentials yet. For an HTTPS address, it also finds the CA to trust.
func (c *loginCommand) target(ctx context.Context, args []string) (l savedlogin.Login, err error) {
	if len(args) == 0 {
		return c.savedTarget()
	}
	master, err := parseMaster(args[0])
	if err != nil {
		return l, cli.UsageError{Err: err}
	}
	l = savedlogin.Login{Address: master.String(), Masters: []string{master.String()}}
	switch {
	case master.Scheme == "https":
		l.CA, err = c.findCA(ctx, master)
	case c.fingerprint != "":
		err = cli.UsageError{Err: errors.New("an address with http:// has no CA to check against --fingerprint")}
	case !remoteauth.IsLoopback(master.Host):
		fmt.Fprintln(cli.Messages(ctx), "Warning: with http://, your secret isn't encrypted, and nothing proves that the master is the right one.")
	}
	return l, err
}

// savedTarget returns the saved login that is to be renewed, without its secret.
func (c *loginCommand) savedTarget() (l savedlogin.Login, err error) {
	found := c.name != ""
	if found {
		l, err = savedlogin.Load(c.name)
	} else {
		l, found, err = c.options.Logins.Saved()
	}
	if err == nil && (!found || c.fingerprint != "") {
		err = cli.UsageError{Err: errors.New("name a master, as in: mezzo login 10.0.0.1")}
	}
	if l.SignOn != nil {
		l.Principal = "" // the sign-on provider supplies the user's name
	}
	l.Secret, l.SignOn = "", nil
	return l, err
}

func parseMaster(text string) (*url.URL, error) {
	if _, _, err := net.SplitHostPort(text); err != nil && !strings.Contains(text, "/") {
		text = net.JoinHostPort(strings.Trim(text, "[]"), masterPort)
	}
	u, err := address.Parse(text, "https")
	if err != nil {
		return nil, fmt.Errorf("master's %w", err)
	}
	return u, nil
}

// signIn adds credentials to a login, and checks them.
func (c *loginCommand) signIn(ctx context.Context, l *savedlogin.Login) error {
	masters, err := l.Anonymous()
	if err != nil {
		return err
	}
	defer masters.Close()
	var ways signInWays
	if err := (&client.Client{Client: masters}).GetJSON(ctx, nil, remoteauth.SessionPath, &ways); err != nil {
		return err
	}
	given := c.options.Login
	switch name := cmp.Or(given.Principal, l.Principal); {
	case !ways.Required || given.TokenFile+given.CertFile != "": // other programs renew these files, so don't save them
		l.Principal = ""
		return nil
	case c.provider != "" || name+given.SecretFile == "" && len(ways.providers()) > 0:
		l.SignOn, err = c.signOn(ctx, masters, ways.providers())
	default:
		l.Principal, l.Secret, err = askCredentials(ctx, name, given.SecretFile)
	}
	if err != nil {
		return err
	}
	return verify(ctx, l)
}

func askCredentials(ctx context.Context, name, secretFile string) (_, secret string, err error) {
	if (name == "" || secretFile == "") && !hasTerminal() {
		return "", "", cli.UsageError{Err: errors.New("there is no terminal to ask for your name and secret; pass --principal and --secret-file")}
	}
	if name == "" {
		if name, err = ask(ctx, "Name: "); err != nil {
			return "", "", err
		}
	}
	if name = strings.TrimSpace(name); name == "" {
		return "", "", errors.New("a login needs a name; your administrator has it")
	}
	if secretFile != "" {
		secret, err = readSecret(secretFile)
	} else {
		secret, err = askSecret(ctx, "Secret of "+name+": ")
	}
	return name, secret, err
}

// verify checks that a master accepts the login. It also adds the other masters' addresses to the login.
func verify(ctx context.Context, l *savedlogin.Login) error {
	masters, err := l.Client(l.SetMasters)
	if err != nil {
		return err
	}
	defer masters.Close()
	who, err := (&client.Client{Client: masters}).Identity(ctx)
	if refusal, ok := errors.AsType[*leader.StatusError](err); ok && refusal.Status == http.StatusUnauthorized {
		return fmt.Errorf("the master has refused the login: %s", refusal.Text)
	}
	if l.SignOn != nil {
		l.Principal = who.Principal
	}
	return err
}

// chooseName returns the name to save a login under. It never picks a name that would overwrite a login for another
// cluster. Another user's login for the same cluster is only overwritten if --name asks for it.
func (c *loginCommand) chooseName(l savedlogin.Login) (string, error) {
	all := allSaved()
	if name := c.name; name != "" {
		if slices.ContainsFunc(all, func(old savedlogin.Login) bool { return old.Name == name && !isSameCluster(old, l) }) {
			return "", fmt.Errorf("your login %q is for another cluster; choose another --name, or first run 'mezzo logout %[1]s'", name)
		}
		return name, nil
	}
	all = slices.DeleteFunc(all, func(old savedlogin.Login) bool { return !isSameCluster(old, l) || old.Principal != l.Principal })
	if renewed := slices.IndexFunc(all, func(old savedlogin.Login) bool { return old.Name == l.Name }); len(all) > 0 {
		return all[max(renewed, 0)].Name, nil
	}
	_, host, _ := strings.Cut(cmp.Or(l.Address, l.Masters[0]), "://")
	return savedlogin.FreeName(strings.TrimSuffix(host, ":"+masterPort), ""), nil
}

// warnOfVariables warns about environment variables that override the saved login.
func warnOfVariables(cmd *cobra.Command) {
	for _, name := range []string{"MEZZO_LOGIN", "MEZZO_MASTER", "MEZZO_PRINCIPAL", "MEZZO_SECRET_FILE", "MEZZO_TOKEN_FILE", "MEZZO_CERT_FILE"} {
		if os.Getenv(name) != "" {
			cmd.PrintErrf("Note: %s is set, and wins over the saved login.\n", name)
		}
	}
}
