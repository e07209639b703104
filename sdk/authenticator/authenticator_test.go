package authenticator

import "testing"

// The host counts wrong passwords only in the Authorization header.
func TestPasswordsHaveOnlyOneHeader(t *testing.T) {
	t.Parallel()
	for scheme, valid := range map[Scheme]bool{
		{Name: "Basic"}:                       true,
		{Name: "Bearer", Header: "X-Api-Key"}: true,
		{Name: "basic", Header: "X-Login"}:    false,
	} {
		if err := scheme.Validate(); (err == nil) != valid {
			t.Errorf("%+v: got %v", scheme, err)
		}
	}
}
