package origin

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// Chromium's WebSockets have only Origin, but they do come with the user's client certificate.
func TestSchemeIsPartOfTheOrigin(t *testing.T) {
	t.Parallel()
	const plain, secure = "http://master.example:5050", "https://master.example:5050"
	for _, tt := range []struct {
		name, server string
		header       http.Header
		foreign      bool
	}{
		{"forged page", secure, http.Header{"Origin": {plain}}, true},
		{"forged page, through a proxy with TLS", plain, http.Header{"Origin": {plain}, "X-Forwarded-Proto": {"https"}}, true},
		{"own page", secure, http.Header{"Origin": {secure}}, false},
		{"own page without TLS", plain, http.Header{"Origin": {plain}}, false},
		{"own page, through a proxy with TLS", plain, http.Header{"Origin": {secure}, "X-Forwarded-Proto": {"https"}}, false},
		{"own page, through a tunnel that adds TLS", secure, http.Header{"Origin": {plain}, "Sec-Fetch-Site": {"same-origin"}}, false},
		{"no browser", secure, http.Header{}, false},
	} {
		r := httptest.NewRequest(http.MethodGet, tt.server+"/ui/input", nil)
		r.Header = tt.header
		if got := Foreign(httptest.NewRecorder(), r); got != tt.foreign {
			t.Errorf("%s: Foreign is %v, want %v", tt.name, got, tt.foreign)
		}
	}
}
