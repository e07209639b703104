package leader

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Login names the masters and the files with the credentials for them, the way the mezzo command does.
type Login struct {
	Masters               []string
	CAFile                string
	Principal, SecretFile string
	TokenFile             string
	CertFile, KeyFile     string
}

// FromEnvironment returns the login that MEZZO_MASTER, MEZZO_CA_FILE and so on describe. The default is a master on this machine.
func FromEnvironment() *Login {
	return &Login{
		Masters: strings.Split(cmp.Or(os.Getenv("MEZZO_MASTER"), "127.0.0.1:5050"), ","), CAFile: os.Getenv("MEZZO_CA_FILE"),
		Principal: os.Getenv("MEZZO_PRINCIPAL"), SecretFile: os.Getenv("MEZZO_SECRET_FILE"), TokenFile: os.Getenv("MEZZO_TOKEN_FILE"),
		CertFile: os.Getenv("MEZZO_CERT_FILE"), KeyFile: os.Getenv("MEZZO_KEY_FILE"),
	}
}

// FlagSet is a set of flags of package flag or pflag.
type FlagSet interface {
	StringVar(p *string, name, value, usage string)
	Func(name, usage string, set func(string) error)
}

// AddFlags adds --master, --ca-file and the flags for credentials. The login's values are their defaults.
func (l *Login) AddFlags(f FlagSet) {
	var given []string
	usage := "`ADDRESS` of a master, HOST:PORT or a URL, also zk://; separate several by commas (env MEZZO_MASTER) (default " +
		address.Redact(strings.Join(l.Masters, ",")) + ")"
	f.Func("master", usage, func(text string) error {
		given = append(given, strings.Split(text, ",")...)
		l.Masters = given
		return nil
	})
	f.StringVar(&l.CAFile, "ca-file", l.CAFile, "use HTTPS and trust the CA certificates in this PEM `FILE` (env MEZZO_CA_FILE)")
	f.StringVar(&l.Principal, "principal", l.Principal, "`NAME` to log in with (env MEZZO_PRINCIPAL)")
	f.StringVar(&l.SecretFile, "secret-file", l.SecretFile, "`FILE` with the principal's secret (env MEZZO_SECRET_FILE)")
	f.StringVar(&l.TokenFile, "token-file", l.TokenFile, "log in with the token in this `FILE`, such as a JWT (env MEZZO_TOKEN_FILE)")
	f.StringVar(&l.CertFile, "cert-file", l.CertFile, "log in with the certificate in this PEM `FILE` (env MEZZO_CERT_FILE)")
	f.StringVar(&l.KeyFile, "key-file", l.KeyFile, "PEM `FILE` with the certificate's key (env MEZZO_KEY_FILE)")
}

// UsageError means that a login has an invalid address, or settings that don't go together.
type UsageError struct{ error }

// Client reads the login's files and returns a client, without connecting.
func (l *Login) Client() (*Client, error) {
	config, err := l.Config()
	if err != nil {
		return nil, err
	}
	c, err := New(config)
	if err != nil {
		return nil, UsageError{err}
	}
	return c, nil
}

// Config reads the login's files.
func (l *Login) Config() (c Config, err error) {
	switch {
	case l.TokenFile != "" && l.Principal != "":
		return c, UsageError{errors.New("pass either --principal or --token-file, not both (is MEZZO_PRINCIPAL or MEZZO_TOKEN_FILE set?)")}
	case l.KeyFile != "" && l.CertFile == "":
		return c, UsageError{errors.New("--key-file needs --cert-file")}
	}
	c = Config{Masters: l.Masters, Principal: l.Principal}
	if l.SecretFile != "" {
		secret, err := textfile.Read(l.SecretFile)
		if err != nil {
			return c, fmt.Errorf("read --secret-file: %w", err)
		}
		c.Secret = strings.TrimRight(string(secret), "\r\n")
	}
	if l.CAFile != "" || l.CertFile != "" {
		c.TLS, err = l.tls()
	}
	if l.TokenFile != "" && err == nil {
		c.Token, err = tokenIn(l.TokenFile)
	}
	return c, err
}

func (l *Login) tls() (*tls.Config, error) {
	c, err := pemfile.Trust(l.CAFile)
	if err != nil {
		return nil, fmt.Errorf("read --ca-file: %w", err)
	}
	if l.CertFile != "" {
		cert, err := pemfile.KeyPair(l.CertFile, cmp.Or(l.KeyFile, l.CertFile))
		if err != nil {
			return nil, fmt.Errorf("read --cert-file and --key-file: %w", err)
		}
		c.Certificates = []tls.Certificate{cert}
	}
	return c, nil
}

// tokenIn returns a function that returns the token in a file. It reads a regular file each time, so that another program can
// renew the token during a long command.
func tokenIn(path string) (func() string, error) {
	first, err := readToken(path)
	return func() string {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			if token, err := readToken(path); err == nil {
				return token
			}
		}
		return first
	}, err
}

func readToken(path string) (string, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("read --token-file: %w", err)
	}
	if words := strings.Fields(string(data)); len(words) == 1 {
		return words[0], nil
	}
	return "", fmt.Errorf("read --token-file: %s must contain a token and nothing else", path)
}
