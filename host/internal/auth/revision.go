package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// LoginRevisions computes the Logins and Secrets fields of replica.Revisions. If the HMAC key is empty, secrets is "".
func LoginRevisions(a Authenticator, key []byte) (logins, secrets string) {
	var allLogins, allSecrets []string
	chain, _ := a.(Chain)
	for _, link := range chain {
		if p, ok := link.(Prefixed); ok {
			link = p.Authenticator
		}
		switch link := link.(type) {
		case *Shared:
			allLogins = append(allLogins, link.documents.Get(replica.Logins).Revision())
		case *Basic:
			logins, secrets := link.revisions(key)
			allLogins, allSecrets = append(allLogins, logins), append(allSecrets, secrets)
		}
	}
	if len(key) == 0 {
		allSecrets = nil
	}
	return strings.Join(allLogins, "+"), strings.Join(allSecrets, "+")
}

// revisions hashes the logins and the secrets. The results don't depend on the file's layout or the order of its entries.
func (b *Basic) revisions(key []byte) (logins, secrets string) {
	all, names, mac := b.secrets.Get(), sha256.New(), hmac.New(sha256.New, key)
	_, _ = fmt.Fprintln(mac, "mezzo revision of secrets") // domain separation: the key is also used for other purposes
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, _ = fmt.Fprintf(names, "%q %q\n", name, slices.Sorted(slices.Values(all[name].groups)))
		_, _ = fmt.Fprintf(mac, "%q %x\n", name, all[name].hash)
	}
	return fmt.Sprintf("%.8x", names.Sum(nil)), fmt.Sprintf("%.8x", mac.Sum(nil))
}
