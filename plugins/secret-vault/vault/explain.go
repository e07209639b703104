package vault

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/hashicorp/vault/api"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// explain rewrites a request's error so that it's safe to show to the task's owner. The error's code tells the agent whether to retry.
func (s *session) explain(attempt string, err error) error {
	code, text := s.diagnose(err)
	for _, token := range []string{s.identity, s.client.Token()} {
		if token != "" {
			text = strings.ReplaceAll(text, token, "(token)")
		}
	}
	return sdk.Errorf(code, "%s: Vault at %s %.500s", attempt, s.config.Address, text)
}

// diagnose describes the problem, as a phrase that completes "Vault ...".
func (s *session) diagnose(err error) (sdk.Code, string) {
	var (
		refusal     *api.ResponseError
		certificate *tls.CertificateVerificationError
		connection  *url.Error
	)
	switch {
	case errors.As(err, &refusal):
		return diagnoseRefusal(refusal)
	case errors.Is(err, context.DeadlineExceeded):
		return sdk.DeadlineExceeded, fmt.Sprintf("didn't answer within %s, the plugin's request_timeout", s.config.RequestTimeout)
	case errors.As(err, &certificate):
		return sdk.FailedPrecondition, fmt.Sprintf("has a certificate that the plugin doesn't accept: %v; check address and ca_file", certificate.Err)
	case errors.As(err, &connection):
		return sdk.Unavailable, fmt.Sprintf("can't be reached: %v", connection.Err)
	}
	// The text of any other error could quote the answer, which may be a secret.
	return sdk.Unavailable, "sent an answer that the plugin can't use; check address"
}

func diagnoseRefusal(e *api.ResponseError) (sdk.Code, string) {
	reason := strings.Join(strings.Fields(strings.Join(e.Errors, "; ")), " ")
	if e.RawError || reason == "" { // don't show a raw body: it may be a proxy's error page that quotes the request
		reason = http.StatusText(e.StatusCode)
	}
	text := fmt.Sprintf("answers %d: %s", e.StatusCode, reason)
	switch {
	case e.StatusCode == http.StatusServiceUnavailable && strings.Contains(reason, "sealed"):
		return sdk.Unavailable, "is sealed"
	case e.StatusCode >= http.StatusInternalServerError, e.StatusCode == http.StatusTooManyRequests, e.StatusCode == http.StatusPreconditionFailed:
		return sdk.Unavailable, text // 412 is from a standby that hasn't caught up
	case strings.Contains(reason, "signature"):
		// This may be temporary: Vault also reports a bad signature when the master is down and Vault can't fetch the signing keys.
		return sdk.Unavailable, text + "; check that Vault can reach the masters"
	case e.StatusCode == http.StatusForbidden:
		return sdk.FailedPrecondition, text + "; check auth_path, namespace and the role"
	}
	return sdk.FailedPrecondition, text
}

func isForbidden(err error) bool {
	var refusal *api.ResponseError
	return errors.As(err, &refusal) && refusal.StatusCode == http.StatusForbidden
}
