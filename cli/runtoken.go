package cli

import (
	"fmt"
	"regexp"

	"github.com/mezzo-cluster/mezzo/internal/container/tokenfile"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// identityFlag parses an --identity value as [NAME=]AUDIENCE, and always matches. The audience can be a URL that contains an equals sign.
const identityFlag = `(?s)^(?:(\w+)=)?(.*)$`

// addTokens adds a token file to the task for each --identity flag, and an environment variable if the flag names one.
func (f *runFlags) addTokens(t *mesos.TaskInfo) error {
	for _, text := range f.identities {
		parts := regexp.MustCompile(identityFlag).FindStringSubmatch(text)
		variable, audience := parts[1], parts[2]
		if err := tokenfile.CheckAudience(audience); err != nil {
			return fmt.Errorf("--identity %q: %w", text, err)
		}
		path, c := tokenfile.DefaultPath(audience), container(t)
		c.Volumes = append(c.Volumes, &mesos.Volume{ContainerPath: &path, Mode: mesos.Volume_RO.Enum(), Source: &mesos.Volume_Source{
			Type:   mesos.Volume_Source_SECRET.Enum(),
			Secret: &mesos.Secret{Type: mesos.Secret_REFERENCE.Enum(), Reference: &mesos.Secret_Reference{Name: new(secret.IdentityName), Key: &audience}},
		}})
		if variable != "" {
			added := &mesos.Environment_Variable{Name: &variable, Value: new(tokenfile.Variable(path))}
			t.Command.Environment = &mesos.Environment{Variables: append(t.GetCommand().GetEnvironment().GetVariables(), added)}
		}
	}
	return nil
}
