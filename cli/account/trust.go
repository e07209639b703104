package account

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
)

const handshakeTime = 10 * time.Second

// findCA returns the CA to trust for a master, in PEM, or "" if the system's CAs trust the master. It sends no HTTP request.
func (c *loginCommand) findCA(ctx context.Context, master *url.URL) (string, error) {
	address := master.Host
	if master.Port() == "" {
		address = net.JoinHostPort(master.Hostname(), "443")
	}
	if c.fingerprint != "" {
		return fetchCA(ctx, address, c.checkFingerprint)
	}
	if path := c.options.Login.CAFile; path != "" {
		return readCA(path)
	}
	for _, l := range allSaved() {
		if l.CA != "" && l.HasMasters(master.String()) {
			if handshake(ctx, address, l.CA) == nil {
				return l.CA, nil
			}
			fmt.Fprintf(cli.Messages(ctx), "Warning: %s doesn't answer with the CA of your login %q.\n", address, l.Name)
		}
	}
	err := handshake(ctx, address, "")
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return fetchCA(ctx, address, func(ca *x509.Certificate) error { return confirm(ctx, address, ca) })
	}
	if err != nil {
		return "", explainHandshake(address, err)
	}
	return "", nil
}

// handshake verifies a server's certificate against ca, or against the system's CAs if ca is empty.
func handshake(ctx context.Context, address, ca string) error {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: handshakeTime}, Config: &tls.Config{MinVersion: tls.VersionTLS12}}
	if ca != "" {
		dialer.Config.RootCAs = x509.NewCertPool()
		dialer.Config.RootCAs.AppendCertsFromPEM([]byte(ca))
	}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // no data was sent, so a Close error is harmless
	}
	return err
}

func explainHandshake(address string, err error) error {
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return fmt.Errorf("%s doesn't use TLS; if it's a master, and you trust the network, log in to http://%[1]s", address)
	}
	if errors.Is(err, clusterca.ErrNotShown) {
		return fmt.Errorf("%w; get the CA's certificate from your administrator, and pass --ca-file FILE", err)
	}
	return fmt.Errorf("no master answers at %s (%w); check the address, or try another master", address, err)
}

// fetchCA downloads a server's CA certificate, and returns it in PEM. It fails if the callback rejects the certificate.
func fetchCA(ctx context.Context, address string, accept func(*x509.Certificate) error) (string, error) {
	ca, err := clusterca.Fetch(ctx, address)
	if err != nil {
		return "", explainHandshake(address, err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})), accept(ca)
}

func (c *loginCommand) checkFingerprint(ca *x509.Certificate) error {
	if clusterca.Matches(ca, c.fingerprint) {
		return nil
	}
	return errors.New("the master's CA has another fingerprint, so no secret was sent; check the address and the fingerprint with your administrator")
}

func confirm(ctx context.Context, address string, ca *x509.Certificate) error {
	if !hasTerminal() {
		return fmt.Errorf("the CA of %s is unknown, and there is no terminal to ask; pass --fingerprint, which your administrator "+
			"finds with 'mezzo login list -o wide', or --ca-file", address)
	}
	answer, err := ask(ctx, fmt.Sprintf("The CA of %s has this fingerprint:\n\n  %s\n\nIs it the one that your administrator gave you? [y/N] ",
		address, clusterca.Fingerprint(ca)))
	if err != nil {
		return err
	}
	if cmdline.IsYes(answer) || clusterca.Matches(ca, strings.ToLower(strings.TrimSpace(answer))) {
		return nil
	}
	return errors.New("you haven't accepted the CA, so no secret was sent")
}

// readCA returns a file's certificates. It drops everything else, because the file may also contain a private key.
func readCA(path string) (string, error) {
	text, err := readText(path)
	if err != nil {
		return "", fmt.Errorf("read --ca-file: %w", err)
	}
	var all []byte
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			all = append(all, pem.EncodeToMemory(block)...)
		}
	}
	if all == nil {
		return "", errors.New("read --ca-file: no PEM certificate in " + path)
	}
	return string(all), nil
}

// fingerprintOf returns the fingerprint of the first certificate in a PEM text, or "" if there is none.
func fingerprintOf(ca string) string {
	block, _ := pem.Decode([]byte(ca))
	if block == nil {
		return ""
	}
	return clusterca.Fingerprint(&x509.Certificate{Raw: block.Bytes})
}
