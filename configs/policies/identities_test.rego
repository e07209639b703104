package mezzo.shipped_test

import data.mezzo.authz

with_audiences := {"web": {}, "batch": {"audiences": ["sts.amazonaws.com"]}, "db": {"audiences": []}}

# issued returns the audiences for which a principal's tasks get tokens.
issued(principal) := {audience |
	some audience in ["vault", "sts.amazonaws.com"]
	request := {"subject": person(principal), "action": "issue_identity", "object": {"audience": audience}}
	[authz.allow, authz.deny] == [true, set()] with input as request with data.teams as with_audiences with data.admins as ["operator"]
}

test_teams_get_tokens_only_for_their_audiences if {
	issued("web") == {"vault"}
	issued("batch") == {"sts.amazonaws.com"}
	issued("db") == set()
	issued("stranger") == set()
	issued("operator") == {"vault", "sts.amazonaws.com"}
}

test_a_refused_audience_is_named if {
	some text in denied(web, "issue_identity", {"audience": "payroll"})
	contains(text, "the audience payroll")
}
