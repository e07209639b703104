package driver

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestSecretWithFinalNewline(t *testing.T) {
	secrets := make(chan string, 1)
	master := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, secret, _ := r.BasicAuth()
		secrets <- secret
	}))
	defer master.Close()
	c, err := settings{master: master.URL, credential: &mesos.Credential{Principal: new("data"), Secret: new(" a b \r\n")}}.client()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	response, err := c.Do(t.Context(), leader.Request{Method: http.MethodGet, Path: "/health"})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got := <-secrets; got != " a b " {
		t.Errorf("the master got %q", got)
	}
}

func TestHintsNameVariables(t *testing.T) {
	refuse := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	plain, secure := httptest.NewServer(refuse), httptest.NewUnstartedServer(refuse)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer plain.Close()
	defer secure.Close()
	for name, c := range map[string]struct {
		master, want string
		env          map[string]string
	}{
		"no TLS":         {master: secure.Listener.Addr().String(), want: "set MEZZO_CA_FILE"},
		"unknown CA":     {master: secure.URL, want: "set MEZZO_CA_FILE"},
		"needless TLS":   {master: "https://" + plain.Listener.Addr().String(), want: "remove MEZZO_CA_FILE"},
		"no login":       {master: plain.URL, want: "set MEZZO_PRINCIPAL"},
		"wrong login":    {plain.URL, "MEZZO_SECRET_FILE", map[string]string{"MEZZO_PRINCIPAL": "data"}},
		"two logins":     {plain.URL, "set either", map[string]string{"MEZZO_PRINCIPAL": "data", "MEZZO_TOKEN_FILE": "token"}},
		"missing secret": {plain.URL, "read MEZZO_SECRET_FILE", map[string]string{"MEZZO_SECRET_FILE": "missing"}},
		"only a key":     {plain.URL, "MEZZO_KEY_FILE needs MEZZO_CERT_FILE", map[string]string{"MEZZO_KEY_FILE": "key"}},
	} {
		t.Run(name, func(t *testing.T) {
			for variable, value := range c.env {
				t.Setenv(variable, value)
			}
			client, err := settings{master: c.master}.client()
			if err == nil {
				defer client.Close()
				var response *http.Response
				if response, err = client.Do(t.Context(), leader.Request{Method: http.MethodGet, Path: "/state"}); err == nil {
					_, err = leader.Read(response)
				}
			}
			if got := describe(err); !strings.Contains(got, c.want) || strings.Contains(got, "--") {
				t.Errorf("got %q, want %q and no flag", got, c.want)
			}
		})
	}
}

//nolint:staticcheck // frameworks without MULTI_ROLE still use the deprecated Role field
func TestVariablesFillInRoleAndUser(t *testing.T) {
	t.Setenv("MEZZO_FRAMEWORK_ROLE", "data")
	t.Setenv("MEZZO_FRAMEWORK_USER", "daemon")
	multiRole := []*mesos.FrameworkInfo_Capability{{Type: mesos.FrameworkInfo_Capability_MULTI_ROLE.Enum()}}
	for _, c := range []struct {
		info       *mesos.FrameworkInfo
		role, user string
	}{
		{&mesos.FrameworkInfo{User: new("")}, "data", "daemon"},
		{&mesos.FrameworkInfo{User: new("alice"), Role: new("web")}, "web", "alice"},
		{&mesos.FrameworkInfo{Capabilities: multiRole}, "*", "daemon"},
	} {
		if fillIn(c.info); c.info.GetRole() != c.role || c.info.GetUser() != c.user {
			t.Errorf("got %v, want the role %s and the user %s", c.info, c.role, c.user)
		}
	}
}
