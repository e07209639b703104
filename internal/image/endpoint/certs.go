package endpoint

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// CertsFolder returns the folder for a registry's certificates. It returns "" if CertsDir isn't set or the name isn't a safe path.
func (s Settings) CertsFolder(registry string) string {
	name := Canonical(registry)
	if runtime.GOOS == "windows" {
		name = strings.ReplaceAll(name, ":", "")
	}
	if s.CertsDir == "" || name == "." || !filepath.IsLocal(name) { // the name comes from a task, so it's untrusted
		return ""
	}
	return filepath.Join(s.CertsDir, name)
}

// Load reads the certificates of the given registries in advance. Call it before the process drops its privileges.
func (s Settings) Load(registries ...string) (_ Settings, err error) {
	loaded := map[string]*tls.Config{}
	for _, registry := range registries {
		if loaded[Canonical(registry)], err = s.tlsConfig(registry); err != nil {
			return s, fmt.Errorf("read the certificates for %s from certs_dir: %w", registry, err)
		}
	}
	s.loaded = loaded
	return s, nil
}

// tlsConfig reads a registry's certificate folder. Each NAME.crt is an extra CA. Each NAME.cert and NAME.key pair is a client certificate.
func (s Settings) tlsConfig(registry string) (*tls.Config, error) {
	if config, ok := s.loaded[Canonical(registry)]; ok {
		return config.Clone(), nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	folder := s.CertsFolder(registry)
	if folder == "" {
		return config, nil
	}
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if err := addFile(config, filepath.Join(folder, e.Name())); err != nil {
			return nil, err
		}
	}
	return config, nil
}

func addFile(config *tls.Config, file string) error {
	stem := strings.TrimSuffix(file, filepath.Ext(file))
	switch filepath.Ext(file) {
	case ".crt":
		return addCA(config, file)
	case ".cert":
		pair, err := pemfile.KeyPair(file, stem+".key")
		if err != nil {
			return fmt.Errorf("load client certificate %s: %w (a CA's file must end in .crt)", file, err)
		}
		config.Certificates = append(config.Certificates, pair)
	case ".key":
		if _, err := os.Stat(stem + ".cert"); err != nil {
			return fmt.Errorf("find the client certificate for %s: %w", file, err)
		}
	}
	return nil
}

func addCA(config *tls.Config, file string) error {
	text, err := textfile.Read(file)
	if err != nil {
		return err
	}
	if config.RootCAs == nil {
		if config.RootCAs, err = x509.SystemCertPool(); err != nil {
			return fmt.Errorf("read the system's CAs: %w", err)
		}
	}
	if !config.RootCAs.AppendCertsFromPEM(text) {
		return fmt.Errorf("%s has no certificate in PEM format", file)
	}
	return nil
}
