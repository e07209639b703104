package identity

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// The paths of the routes.
const (
	// DiscoveryPath and KeySetPath are for the services that check tokens. Every master answers them, without a login or a leader.
	DiscoveryPath = "/.well-known/openid-configuration"
	KeySetPath    = "/.well-known/jwks.json"
	// KeysPath is the endpoint that responds with a Listing. A POST applies the Change in its body, and then responds the same way.
	KeysPath = "/identity/keys"
)

// maxChange is the maximum size of a Change in bytes.
const maxChange = 4 << 10

// Change is an operator's request to rotate or drop keys.
type Change struct {
	// Rotate retires the Current key. If there are no keys, it makes the first ones.
	Rotate bool `json:"rotate,omitempty"`
	// Drop has the IDs of keys whose tokens must no longer be accepted.
	Drop []string `json:"drop,omitempty"`
}

// Listing describes the issuer and its keys.
type Listing struct {
	Issuer string      `json:"issuer"`
	Keys   []ListedKey `json:"keys"`
}

// ListedKey describes a key.
type ListedKey struct {
	ID    string   `json:"id"`
	State KeyState `json:"state"`
	// Since is when the key entered its state, and Until is when it will leave that state.
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

// Routes returns the endpoints.
func (i *Issuer) Routes() []endpoint.Route {
	read := []string{http.MethodGet, http.MethodHead}
	return []endpoint.Route{
		{Path: DiscoveryPath, Exact: true, Methods: read, Handler: i.discovery},
		{Path: KeySetPath, Exact: true, Methods: read, Handler: i.keySet},
		{
			Path: KeysPath, Exact: true, Methods: []string{http.MethodGet, http.MethodPost}, Realm: masterapi.RealmWrite, NoGuests: true,
			Handler: endpoint.LeaderOnly(i, i.serveKeys),
		},
	}
}

// discovery responds with the OpenID Connect Discovery metadata. The default issuer is the URL of one particular
// master, which may be down. So if no issuer is configured, jwks_uri points to the master that answers the request.
func (i *Issuer) discovery(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	keys, _ := i.keys.Get() // an invalid document has no keys
	if i.name(keys) == "" {
		return endpoint.Errorf(http.StatusNotFound, "This cluster has no keys for identity tokens yet; create them with `mezzo identity rotate`")
	}
	return respond(w, r, map[string]any{
		"issuer":                                i.name(keys),
		"jwks_uri":                              strings.TrimSuffix(cmp.Or(i.Issuer, i.URL), "/") + KeySetPath,
		"response_types_supported":              []string{"id_token"},
		"subject_types_supported":               []string{"public"},
		"id_token_signing_alg_values_supported": []jose.SignatureAlgorithm{algorithm},
		"claims_supported":                      strings.Fields("iss sub aud iat nbf exp jti token_use principal role framework task executor agent team job"),
	})
}

func (i *Issuer) keySet(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	keys, _ := i.keys.Get() // an invalid document has no keys
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, k := range keys.Keys {
		set.Keys = append(set.Keys, k.Private.Public())
	}
	return respond(w, r, set)
}

func (i *Issuer) serveKeys(w http.ResponseWriter, r *http.Request, who auth.Principal) (err error) {
	if r.Method == http.MethodPost {
		err = i.change(r, who)
	} else {
		err = endpoint.AccessError(i.Control.CheckRead(r.Context(), who, KeysPath))
	}
	if err != nil {
		return err
	}
	keys, err := i.keys.Get()
	if err != nil {
		return err
	}
	listing := Listing{Issuer: i.name(keys), Keys: []ListedKey{}}
	for _, k := range keys.Keys {
		until := k.expires()
		if next := keys.find(Next); next != nil && k.State != Retired {
			until = next.Since.Add(i.KeyLifetime)
		}
		listing.Keys = append(listing.Keys, ListedKey{ID: k.Private.KeyID, State: k.State, Since: k.Since, Until: until})
	}
	return respond(w, r, listing)
}

// change authorizes and applies the Change in a request, and records it in the audit log.
func (i *Issuer) change(r *http.Request, who auth.Principal) error {
	var c Change
	body, err := endpoint.ReadBody(r)
	if err != nil {
		return err
	}
	if len(body) > maxChange || json.Unmarshal(body, &c) != nil || c.Rotate == (len(c.Drop) > 0) {
		return endpoint.BadRequest(`Expecting either {"rotate": true} or {"drop": ["ID", ...]}`)
	}
	entry := auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "ROTATE_IDENTITY_KEY", Object: DocumentKey.String()}
	if !c.Rotate {
		entry.Action, entry.Object = "DROP_IDENTITY_KEYS", entry.Object+": "+strings.Join(c.Drop, ", ")
	}
	entry.Revision, err = i.Control.Check(r.Context(), who, authorizer.GetEndpointWithPath, &auth.Endpoint{Path: KeysPath, Method: http.MethodPost})
	if err = endpoint.AccessError(err); err == nil {
		_, err = i.edit(r.Context(), c.apply)
	}
	if err != nil {
		entry.Denied = err.Error()
	}
	i.Audit.Record(r.Context(), entry)
	if errors.Is(err, replica.ErrNoLeader) {
		return endpoint.NotLeading()
	}
	return err
}

func (c Change) apply(r *keyring, now time.Time) error {
	if c.Rotate {
		r.retire(now)
	}
	if err := r.drop(c.Drop); err != nil {
		return endpoint.BadRequest("%v", err)
	}
	return nil
}

// respond writes v as JSON. It tells caches to revalidate the response, so that they don't serve a key that has been dropped.
func respond(w http.ResponseWriter, r *http.Request, v any) error {
	w.Header().Set("Cache-Control", "no-cache")
	return endpoint.Respond(w, r, endpoint.TypeJSON, func(out io.Writer) error { return json.NewEncoder(out).Encode(v) })
}
