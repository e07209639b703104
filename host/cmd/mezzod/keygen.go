package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	"aead.dev/minisign"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

func newPluginKeygen(o *cli.Options) *cobra.Command {
	passwordFile := ""
	cmd := &cobra.Command{
		Use: "keygen NAME", Short: "Create a key pair for signing plugins", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Writes a secret key to NAME.key and its public key to NAME.pub, in minisign's formats. It overwrites neither. Keep the secret key
for 'mezzo plugin publish'. Operators put the public key into trusted_keys.

With a password, encrypting and decrypting the key takes 1 GiB of memory, as it does in minisign.`,
		Example: "  mezzo plugin keygen acme\n  mezzo plugin keygen acme --password-file password.txt",
		RunE: func(cmd *cobra.Command, a []string) error {
			public, err := writeKeys(a[0], passwordFile)
			if err != nil {
				return fmt.Errorf("create a key: %w", err)
			}
			return o.Print(cmd.OutOrStdout(), cli.Rows{
				Header: []string{"secret key file", "public key file", "public key"}, Cells: [][]string{{a[0] + ".key", a[0] + ".pub", public}},
				Value: map[string]string{"secret_key_file": a[0] + ".key", "public_key_file": a[0] + ".pub", "public_key": public},
			})
		},
	}
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "`file` with a password to encrypt the secret key with")
	return cmd
}

// writeKeys writes a new key pair, and returns the public key.
func writeKeys(name, passwordFile string) (string, error) {
	password, err := readKeyPassword(passwordFile)
	if err != nil {
		return "", err
	}
	public, private, err := minisign.GenerateKey(rand.Reader)
	if err != nil {
		return "", err
	}
	publicText, _ := public.MarshalText() // neither MarshalText call can fail
	secret, _ := private.MarshalText()
	if passwordFile != "" {
		if secret, err = minisign.EncryptKey(password, private); err != nil {
			return "", err
		}
	}
	if err := createKeyFile(name+".key", secret, 0o600); err != nil {
		return "", err
	}
	if err := createKeyFile(name+".pub", publicText, 0o644); err != nil {
		return "", errors.Join(err, os.Remove(name+".key"))
	}
	return public.String(), nil
}

func createKeyFile(path string, key []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(append(key, '\n'))
	return errors.Join(err, f.Close())
}

func readKey(path, passwordFile string) (key minisign.PrivateKey, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return key, fmt.Errorf("read the secret key: %w", err)
	}
	if !minisign.IsEncrypted(text) {
		if key.UnmarshalText(text) != nil {
			return key, fmt.Errorf("%s is not a secret key from `mezzo plugin keygen` or `minisign -G`", path)
		}
		return key, nil
	}
	if passwordFile == "" {
		return key, fmt.Errorf("%s has a password: pass --password-file", path)
	}
	password, err := readKeyPassword(passwordFile)
	if err != nil {
		return key, err
	}
	if key, err = minisign.DecryptKey(password, text); err != nil {
		return key, fmt.Errorf("decrypt %s: the password is wrong", path)
	}
	return key, nil
}

func readKeyPassword(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := os.ReadFile(path) // not textfile: an existing key was encrypted with the file's exact bytes
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}
