package join

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Path is the masters' endpoint for joining and renewing.
const Path = "/agent-certificate"

// maxMessage is the maximum length of a request or a response, in bytes.
const maxMessage = 64 << 10

// request is a request for a certificate. It must include a token, or a valid certificate for the CSR's key. Certificates are in DER.
type request struct {
	Token       string `json:"token,omitempty"`
	Certificate []byte `json:"certificate,omitempty"`
	CSR         []byte `json:"csr"`
	// DryRun asks only whether the master would issue a certificate.
	DryRun bool `json:"dry_run,omitempty"`
}

type response struct {
	Certificate []byte `json:"certificate,omitempty"`
	CAs         []byte `json:"cas,omitempty"`
}

// Serve answers a request to Path. Any master can serve it, not only the leader.
func (a *Authority) Serve(w http.ResponseWriter, r *http.Request, audit *auth.Auditor) error {
	var req request
	err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxMessage)).Decode(&req)
	if _, long := errors.AsType[*http.MaxBytesError](err); long {
		http.Error(w, fmt.Sprintf("the request is longer than %d bytes", maxMessage), http.StatusRequestEntityTooLarge)
		return nil
	}
	csr, csrErr := parseCSR(req.CSR)
	if err != nil || csrErr != nil {
		http.Error(w, "the request must be JSON, with a signed certificate request for an ECDSA P-256 key in csr", http.StatusBadRequest)
		return nil
	}
	action, token, err := a.decide(req, csr)
	entry := auth.Entry{Principal: auth.Principal{Name: "join-token:" + token}, Address: r.RemoteAddr, Action: action, Object: nameFor(csr)}
	if err != nil {
		if entry.Denied = err.Error(); token != "" { // audit only authentic tokens, so strangers can't fill the log
			audit.Record(r.Context(), entry)
		}
		http.Error(w, entry.Denied, http.StatusForbidden)
		return nil
	}
	if r := a.rotation(); r.Pending && !slices.Contains(r.Agents, entry.Object) {
		answer(w, nil, errRotating)
		return nil
	}
	var resp response
	if !req.DryRun {
		if resp.Certificate, err = a.issue(csr, token, a.units(req, csr)...); err != nil {
			return fmt.Errorf("sign certificate: %w", err)
		}
		resp.CAs = a.clusterCAs()
		audit.Record(r.Context(), entry)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(resp) // on error, the agent retries
	return nil
}

// units returns the organizational units that a renewed certificate keeps.
func (a *Authority) units(req request, csr *x509.CertificateRequest) []string {
	if old, err := a.authentic(req.Certificate, csr); err == nil {
		return old.Subject.OrganizationalUnit
	}
	return nil
}

// parseCSR parses and verifies a certificate request. It accepts only P-256, so strangers can't send keys that are slow to verify.
func parseCSR(der []byte) (*x509.CertificateRequest, error) {
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, err
	}
	if key, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() {
		return nil, x509.ErrUnsupportedAlgorithm
	}
	return csr, csr.CheckSignature()
}

// decide returns an error if a request must be refused. It also returns the ID of the token that the agent is joining
// with, or originally joined with. The ID is empty unless the request has an authentic token or certificate.
func (a *Authority) decide(req request, csr *x509.CertificateRequest) (action, token string, err error) {
	const joining, renewing = "JOIN_AGENT", "RENEW_AGENT_CERTIFICATE"
	old, oldErr := a.previous(req.Certificate, csr)
	if oldErr == nil {
		return renewing, old, nil
	}
	if token, err = a.checkToken(req.Token); err == nil {
		return joining, token, a.checkAgent(nameFor(csr), token)
	}
	if req.Certificate == nil {
		return joining, token, err
	}
	return renewing, old, fmt.Errorf("%w, and %w", oldErr, err)
}

// previous checks that an agent's old certificate may be renewed. If the certificate is authentic, previous returns the
// ID of the token that the agent joined with, even when it also returns an error.
func (a *Authority) previous(der []byte, csr *x509.CertificateRequest) (token string, err error) {
	cert, err := a.authentic(der, csr)
	if err != nil {
		return "", err
	}
	if time.Now().After(renewableUntil(cert)) {
		return cert.Subject.SerialNumber, fmt.Errorf("the agent's certificate expired at %s", cert.NotAfter.Format(time.RFC3339))
	}
	return cert.Subject.SerialNumber, a.CheckRevoked(cert)
}

// authentic parses a certificate. It returns an error unless the authority issued that certificate for the key in csr.
func (a *Authority) authentic(der []byte, csr *x509.CertificateRequest) (*x509.Certificate, error) {
	cert, err := x509.ParseCertificate(der)
	if err != nil || !bytes.Equal(cert.RawSubjectPublicKeyInfo, csr.RawSubjectPublicKeyInfo) ||
		!signedBy(cert, a.CAs()) && !a.rotation().awaits(cert, nameFor(csr)) {
		return nil, errors.New("no key in the master's join_key_file has signed a certificate for this agent")
	}
	return cert, nil
}

// checkToken checks that a token may be used to join. It returns the ID of an authentic token even when it also returns an error.
func (a *Authority) checkToken(text string) (id string, err error) {
	if text == "" {
		return "", errors.New("the agent has no valid join token")
	}
	t, err := parseToken(text)
	switch {
	case err != nil:
		return "", err
	case !slices.ContainsFunc(a.keys, func(k key) bool { return t.signedWith(k.tokens) }):
		return "", fmt.Errorf("no key in the master's join_key_file has signed join token %s: it's for another cluster, or its key was removed", t.ID)
	case slices.Contains(a.conf.RevokedTokens, t.ID):
		return t.ID, fmt.Errorf("join token %s has been revoked", t.ID)
	}
	return t.ID, t.checkExpiry()
}
