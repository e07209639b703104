package account

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
)

const (
	caFile  = "ca.pem"
	envFile = "env"
)

// addCluster copies the masters' addresses and the CA from the caller's own login into l.
func (l *frameworkLogin) addCluster(o *cli.Options) error {
	saved, found, err := o.Logins.Saved()
	if err != nil {
		return err
	}
	masters := o.Login.Masters
	if found {
		masters, l.ca = saved.Masters, saved.CA
	}
	if o.Login.CAFile != "" {
		if l.ca, err = readCA(o.Login.CAFile); err != nil {
			return err
		}
	}
	if all := strings.Join(masters, ","); address.Redact(all) != all || strings.HasPrefix(all, "file:") {
		return cli.UsageError{Err: errors.New("the team can't have this address of the masters; name them with --master HOST:PORT,HOST:PORT")}
	}
	for _, master := range masters {
		l.Masters = append(l.Masters, l.shortAddress(master))
	}
	return nil
}

// shortAddress returns HOST:PORT, which all frameworks accept. It returns the whole URL if HOST:PORT isn't enough to connect.
func (l *frameworkLogin) shortAddress(master string) string {
	implied := "http"
	if l.ca != "" {
		implied = "https"
	}
	if u, err := url.Parse(master); err == nil && u.Scheme == implied && u.Port() != "" && u.Path == "" {
		return u.Host
	}
	return master
}

func (l *frameworkLogin) file(name string) string { return filepath.Join(l.Folder, name) }
func (l *frameworkLogin) secretName() string      { return l.Team + ".secret" }
func (l *frameworkLogin) secretFile() string      { return l.file(l.secretName()) }

func (l *frameworkLogin) storedSecret() (string, error) {
	if _, err := os.Stat(l.secretFile()); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return readSecret(l.secretFile())
}

// writeSecret writes the secret without a trailing newline, because some frameworks send the whole file as the secret.
func (l *frameworkLogin) writeSecret(secret string) error {
	if err := atomicfile.Write(l.secretFile(), []byte(secret), 0o600); err != nil {
		return fmt.Errorf("write the secret: %w; run the command again with --new-secret", err)
	}
	return nil
}

// writeSettings writes all files but the secret. It refuses to overwrite files that it didn't create.
func (l *frameworkLogin) writeSettings() error {
	folder, err := filepath.Abs(l.Folder)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	old, _ := os.ReadFile(l.file(envFile)) // it may not exist
	if len(old) > 0 && !strings.HasPrefix(string(old), l.heading()) {
		return fmt.Errorf("%s isn't from a login of the team %s; choose another folder", l.file(envFile), l.Team)
	}
	if ca, _ := os.ReadFile(l.file(caFile)); len(old) == 0 && len(ca) > 0 && string(ca) != l.ca {
		return fmt.Errorf("%s isn't this cluster's CA; choose another folder", l.file(caFile))
	}
	if l.ca != "" {
		if err := atomicfile.Write(l.file(caFile), []byte(l.ca), 0o644); err != nil {
			return err
		}
	}
	return atomicfile.Write(l.file(envFile), []byte(l.script(folder)), 0o644)
}

func (l *frameworkLogin) heading() string {
	return "# The settings for the frameworks of the team " + l.Team + ".\n"
}

func (l *frameworkLogin) script(folder string) string {
	lines := []string{
		"# Bash and Zsh find this folder wherever it is. For other shells, correct its path after you move it.",
		`mezzo_folder=$(CDPATH='' cd -- "$(dirname -- "${BASH_SOURCE:-$0}")" && pwd)`,
		fmt.Sprintf(`[ -f "$mezzo_folder/%s" ] || mezzo_folder=%s`, l.secretName(), shell.Word(folder)),
		"export MEZZO_MASTER=" + shell.Word(strings.Join(l.Masters, ",")),
		"export MEZZO_PRINCIPAL=" + shell.Word(l.Team),
		`export MEZZO_SECRET_FILE="$mezzo_folder/` + l.secretName() + `"`,
	}
	if l.ca != "" {
		lines = append(lines, `export MEZZO_CA_FILE="$mezzo_folder/`+caFile+`"`)
	}
	lines = append(lines,
		"export MEZZO_FRAMEWORK_ROLE="+shell.Word(l.Role),
		"export MEZZO_FRAMEWORK_USER="+shell.Word(l.User),
		"export SPARK_USER="+shell.Word(l.User),
		"unset mezzo_folder",
	)
	return l.heading() + strings.Join(lines, "\n") + "\n"
}
