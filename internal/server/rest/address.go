package rest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
)

// addressHeader holds the client's address and a signature, separated by a space.
const addressHeader = "Mezzo-Client-Address"

// KeepAddress preserves a request's client address across Forward by putting the address in a header. Any client could
// forge that header, so it's signed with secret keys that only the servers have. The first key signs, and a signature
// from any key is accepted. If there are no keys, KeepAddress returns the handler unchanged.
func KeepAddress(next http.Handler, keys []string) http.Handler {
	if len(keys) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given := r.Header.Get(addressHeader)
		address, _, _ := strings.Cut(given, " ")
		signedWith := func(key string) bool { return hmac.Equal([]byte(given), []byte(signAddress(address, key))) }
		if given != "" && slices.ContainsFunc(keys, signedWith) {
			r.RemoteAddr = address
		}
		r.Header.Set(addressHeader, signAddress(r.RemoteAddr, keys[0]))
		next.ServeHTTP(w, r)
	})
}

func signAddress(address, key string) string {
	mac := hmac.New(sha256.New, []byte(key))
	_, _ = mac.Write([]byte("mezzo client address v1\n" + address)) // a hash doesn't fail
	return address + " " + hex.EncodeToString(mac.Sum(nil))
}
