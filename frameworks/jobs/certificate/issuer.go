package certificate

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	orderTimeout   = 3 * time.Minute
	requestTimeout = 30 * time.Second
)

// issuer orders certificates from one ACME server. It's safe for concurrent use.
type issuer struct {
	settings job.ACME
	key      crypto.Signer
	web      *http.Client
	// compromise is the Demand.Compromise that key is for.
	compromise string

	// signingIn serializes registration, so that concurrent first orders don't each create an account.
	signingIn sync.Mutex
	// contactSent is set once the ACME server has been sent the account's e-mail address.
	contactSent bool
}

func newIssuer(settings job.ACME, key crypto.Signer, compromise string) *issuer {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}
	if settings.CA != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(settings.CA)) // the CA was validated along with the job
	}
	return &issuer{settings: settings, key: key, compromise: compromise, web: &http.Client{Transport: transport, Timeout: requestTimeout}}
}

// order gets a certificate with a new key. Call it only once the front doors can answer the ACME account's challenges.
func (i *issuer) order(ctx context.Context, host string) (bundle, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	client, err := i.signIn(ctx)
	if err != nil {
		return bundle{}, fmt.Errorf("sign in at %s: %w", i.settings.Directory, err)
	}
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(host))
	if err != nil {
		return bundle{}, fmt.Errorf("order a certificate: %w", err)
	}
	for _, url := range order.AuthzURLs {
		if err := authorize(ctx, client, url); err != nil {
			return bundle{}, fmt.Errorf("%w; the host's DNS name must lead to the front doors, and their port 80 must be open", err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return bundle{}, err
	}
	chain, err := finalize(ctx, client, order, host, key)
	if err != nil {
		return bundle{}, fmt.Errorf("get the certificate: %w", err)
	}
	issued, err := assemble(key, chain)
	if err != nil {
		return bundle{}, fmt.Errorf("check the server's certificate: %w", err)
	}
	return issued.bundle, issued.check(host, time.Now())
}

// revoke revokes a certificate whose key may be known. It also closes the account that has ordered the certificate, because a server
// remembers which hosts an account has proved to control.
func (i *issuer) revoke(ctx context.Context, old bundle, oldAccount []byte) error {
	pair, pairErr := tls.X509KeyPair([]byte(old.PEM), []byte(old.PEM))
	account, accountErr := x509.ParseECPrivateKey(oldAccount)
	if err := errors.Join(pairErr, accountErr); err != nil {
		return err
	}
	client := i.client(account)
	key, _ := pair.PrivateKey.(crypto.Signer) // all kinds of keys are signers
	revokeErr := client.RevokeCert(ctx, key, pair.Certificate[0], acme.CRLReasonKeyCompromise)
	i.signingIn.Lock()
	defer i.signingIn.Unlock()
	if err := client.DeactivateReg(ctx); !errors.Is(err, acme.ErrNoAccount) { // another host's order may have closed it
		return errors.Join(revokeErr, err)
	}
	return revokeErr
}

func (i *issuer) client(account crypto.Signer) *acme.Client {
	return &acme.Client{Key: account, DirectoryURL: i.settings.Directory, HTTPClient: i.web, UserAgent: "mezzo", RetryBackoff: retryBackoff}
}

// signIn finds or creates the ACME account for i.key. It's called for every order, in case the server has lost the account.
func (i *issuer) signIn(ctx context.Context) (*acme.Client, error) {
	client := i.client(i.key)
	if _, err := client.Discover(ctx); err != nil {
		return nil, err
	}
	account := &acme.Account{}
	if i.settings.Email != "" {
		account.Contact = []string{"mailto:" + i.settings.Email}
	}
	i.signingIn.Lock()
	defer i.signingIn.Unlock()
	_, err := client.Register(ctx, account, acme.AcceptTOS)
	if err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil, err
	}
	if err != nil && !i.contactSent {
		_, _ = client.UpdateReg(ctx, account) // ignore errors: orders work even if the e-mail address is out of date
	}
	i.contactSent = true
	return client, nil
}

// retryBackoff lets the ACME client retry a request a few times, for example after a stale nonce. A rate-limited
// request isn't retried: the order fails, and the keeper stores the server's Retry-After time.
func retryBackoff(n int, _ *http.Request, response *http.Response) time.Duration {
	const maxRetries = 5
	if n > maxRetries || response.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return 100 * time.Millisecond << n
}

func authorize(ctx context.Context, client *acme.Client, url string) error {
	authorization, err := client.GetAuthorization(ctx, url)
	if err != nil || authorization.Status == acme.StatusValid {
		return err
	}
	n := slices.IndexFunc(authorization.Challenges, func(c *acme.Challenge) bool { return c.Type == "http-01" })
	if n < 0 {
		return errors.New("the server doesn't offer the challenge http-01")
	}
	if challenge := authorization.Challenges[n]; challenge.Status == acme.StatusPending { // skip one that an earlier leader accepted
		if _, err := client.Accept(ctx, challenge); err != nil {
			return err
		}
	}
	_, err = client.WaitAuthorization(ctx, url)
	return err
}

func finalize(ctx context.Context, client *acme.Client, order *acme.Order, host string, key crypto.Signer) ([][]byte, error) {
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{host}}, key)
	if err != nil {
		return nil, err
	}
	if _, err := client.WaitOrder(ctx, order.URI); err != nil {
		return nil, err
	}
	chain, _, err := client.CreateOrderCert(ctx, order.FinalizeURL, request, true)
	if err == nil || errors.As(err, new(*acme.Error)) {
		return chain, err
	}
	// CreateOrderCert can wait for the certificate only if the server's response repeats the order's URL. Not all
	// servers repeat the URL, so wait again here with the original URL.
	if finished, other := client.WaitOrder(ctx, order.URI); other == nil && finished.Status == acme.StatusValid {
		return client.FetchCert(ctx, finished.CertURL, true)
	}
	return nil, err
}
