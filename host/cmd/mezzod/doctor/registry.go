package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// soon is how early the doctor warns that a registry's certificate will expire.
const soon = 7 * 24 * time.Hour

func checkRegistries(ctx context.Context, i *config.Images, more []string) []Finding {
	s := endpoint.Settings{Insecure: i.InsecureRegistries, CertsDir: i.CertsDir}
	found := each(ctx, registriesOf(i, more), func(ctx context.Context, registry string) []Finding {
		return []Finding{checkRegistry(ctx, s, registry)}
	})
	return orOK(found, "the configuration names none; check one with --registry HOST")
}

// registriesOf returns the registries named in the settings, plus the given extra ones. The default registry is skipped
// if it's Docker Hub, because many sites never use Docker Hub.
func registriesOf(i *config.Images, more []string) []string {
	names := slices.Concat(more, slices.Collect(maps.Values(i.Mirrors)), slices.Collect(maps.Keys(i.AllowedRedirects)))
	for _, name := range append([]string{i.Registry}, i.InsecureRegistries...) {
		if name != endpoint.DockerHub && !strings.ContainsAny(name, `/\`) { // skip CIDR ranges and folders
			names = append(names, name)
		}
	}
	folders, _ := os.ReadDir(i.CertsDir)
	for _, folder := range folders {
		if !folder.Type().IsRegular() {
			names = append(names, folder.Name())
		}
	}
	text := []byte(i.DockerConfig)
	if filepath.IsAbs(string(text)) {
		text, _ = textfile.Read(string(text))
	}
	var logins struct{ Auths, CredHelpers map[string]any }
	_ = json.Unmarshal(text, &logins) // if the file is invalid, image pulls report the error
	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(logins.Auths)), maps.Keys(logins.CredHelpers))
	for n, name := range names {
		names[n], _, _ = strings.Cut(endpoint.Canonical(name), "/")
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkRegistry connects as a pull does, but doesn't sign in.
func checkRegistry(ctx context.Context, s endpoint.Settings, registry string) Finding {
	host := registry
	if host == endpoint.DockerHub {
		host = "registry-1.docker.io"
	}
	transport, err := s.Transport(ctx, registry, host)
	if err != nil {
		return failure("ls -l "+shell.Word(s.CertsFolder(registry)), "%v", err)
	}
	defer transport.CloseIdleConnections()
	first, insecure := ctx, s.IsInsecure(ctx, host)
	if end, ok := ctx.Deadline(); ok && insecure { // leave time for HTTP, in case a firewall drops HTTPS
		var cancel context.CancelFunc
		first, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	status, connection, err := ping(first, transport, "https://"+host)
	if noTLS := errors.As(err, &tls.RecordHeaderError{}); noTLS || err != nil && insecure {
		if plain, _, plainErr := ping(ctx, transport, "http://"+host); plainErr == nil || noTLS {
			status, err = plain, plainErr
		}
	}
	show := "openssl s_client -connect " + shell.Word(withPort(host)) +
		" </dev/null | openssl x509 -noout -subject -issuer -dates -ext subjectAltName"
	var invalid *tls.CertificateVerificationError
	switch folder := s.CertsFolder(registry); {
	case errors.As(err, &x509.UnknownAuthorityError{}) && folder != "":
		return failure("install -D -m 644 ca.crt "+shell.Word(filepath.Join(folder, "ca.crt")),
			"%s has a certificate from an unknown CA; get that CA's certificate as ca.crt, or install the package ca-certificates", registry)
	case errors.As(err, &invalid):
		return failure(show, "%s: %v", registry, invalid.Err)
	case err != nil:
		return unreachable(registry, err, "curl -v "+shell.Word("https://"+host+"/v2/"))
	case status != http.StatusOK && status != http.StatusUnauthorized:
		return warning("", "%s answers /v2/ with status %d, unlike a registry", registry, status)
	case connection == nil || transport.TLSClientConfig.InsecureSkipVerify:
		return fine("%s answers, without a verified certificate", registry)
	}
	end := connection.PeerCertificates[0].NotAfter
	if time.Until(end) < soon {
		return warning(show, "the certificate of %s expires on %s", registry, end.Format(time.DateOnly))
	}
	return fine("the certificate of %s is valid until %s", registry, end.Format(time.DateOnly))
}

func ping(ctx context.Context, t http.RoundTripper, base string) (status int, connection *tls.ConnectionState, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/v2/", nil)
	if err != nil {
		return 0, nil, err
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	return resp.StatusCode, resp.TLS, resp.Body.Close()
}

func withPort(host string) string {
	if strings.LastIndex(host, ":") > strings.LastIndex(host, "]") {
		return host
	}
	return host + ":443"
}
