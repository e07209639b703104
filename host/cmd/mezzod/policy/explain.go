package policy

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// explainedJSON is the output of `mezzo policy explain -o json`.
type explainedJSON struct {
	Action   contract.Action `json:"action"`
	Kind     contract.Kind   `json:"kind"`
	Allowed  bool            `json:"allowed"`
	Reason   string          `json:"reason,omitempty"`
	Revision string          `json:"revision"`
	Trace    []string        `json:"trace"`
}

func newPolicyExplain(p *policies) *cobra.Command {
	q, failDenied := question{}, false
	cmd := &cobra.Command{
		Use: "explain --action ACTION [PATH]...", Short: "Explain why policies allow or deny something",
		Long: `Evaluates policies for one request, without a cluster. It shows whether the request is allowed and
which rules matched. For the action's other rules, it shows the condition that failed and its values.
docs/reference/policy-input.md lists the actions and the fields of their objects.

Describe the object that the request is about with --set, --object, or both. --role and --user set
the object's role and user, so you don't need to know the field names for each kind of object.
For the job scheduler's actions, there are --team, --job and --membership.

--principal names whose request it is. So to sign in for --shared, use a saved login or MEZZO_PRINCIPAL.

Exit codes: 0 success, 1 failure (or request denied, with --fail-denied), 2 invalid usage.`,
		Example: `  mezzo policy explain ./policies --principal web --action register_framework --role eng/web
  mezzo policy explain --config /etc/mezzo/master.hcl --principal web --action run_task --user root
  mezzo policy explain ./policies --principal ci --action scale_job --team web --job shop
  mezzo policy explain ./policies --action view_task --object '{"labels": {"tier": "gold"}}'`,
		RunE: func(cmd *cobra.Command, paths []string) error {
			r, err := q.request(cmd.InOrStdin())
			if err != nil {
				return err
			}
			return p.use(cmd, paths, "Evaluating policies", func(ctx context.Context, t *policytools.Tools, paths []string) error {
				e, err := t.Explain(ctx, contract.ExplainOptions{Request: r, Paths: paths})
				if err != nil {
					return err
				}
				if err := p.explained(cmd.OutOrStdout(), r, e); err != nil {
					return err
				}
				if failDenied && !e.Answer.Decisions[0].Allowed {
					return cli.ExitError(cli.ExitFailed)
				}
				return nil
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.action, "action", "", "`ACTION` to check, such as run_task (required)")
	f.StringVar(&q.principal, "principal", "", "`NAME` of the principal making the request (default: unauthenticated)")
	f.StringArrayVar(&q.groups, "group", nil, "`NAME` of a group that the principal is in (repeatable)")
	f.StringToStringVar(&q.claims, "claim", nil, "claim in the principal's token, `NAME=VALUE` (repeatable)")
	f.Lookup("claim").DefValue = "" // or the help shows []
	f.StringVar(&q.object, "object", "", "fields of the object, as `JSON`")
	f.StringVar(&q.objectFile, "object-file", "", "`FILE` with the fields of the object as JSON, or - for standard input")
	f.StringArrayVar(&q.set, "set", nil, "set a field of the object, `FIELD=VALUE`, such as framework.principal=web (repeatable)")
	f.StringVar(&q.role, "role", "", "`ROLE` of the object")
	f.StringVar(&q.user, "user", "", "operating system `USER` of the object")
	f.StringVar(&q.team, "team", "", "`TEAM` of the job, the secret or the identity")
	f.StringVar(&q.job, "job", "", "`NAME` of the job")
	f.StringVar(&q.membership, "membership", "", "`WHAT` the job scheduler's settings make the principal: admin, member, balancer or monitor")
	f.BoolVar(&failDenied, "fail-denied", false, "exit with 1 if the request is denied")
	return cmd
}

func (p *policies) explained(w io.Writer, r contract.Request, e contract.Explanation) error {
	d := e.Answer.Decisions[0]
	if p.Output == "json" {
		return p.Print(w, cli.Rows{Value: explainedJSON{
			Action: r.Action, Kind: r.Objects[0].Kind, Allowed: d.Allowed, Reason: d.Reason, Revision: e.Answer.Revision, Trace: e.Trace,
		}})
	}
	verdict := "denied"
	if d.Allowed {
		verdict = "allowed"
	}
	if d.Reason != "" {
		verdict += ": " + d.Reason
	}
	fmt.Fprintf(w, "%s\n\nRules in revision %s of the policies:\n\n", verdict, e.Answer.Revision)
	for _, line := range e.Trace {
		if _, err := fmt.Fprintln(w, short(line)); err != nil {
			return err
		}
	}
	return nil
}
