# Which teams a person belongs to. Owners may do everything that members may, and members everything that viewers may.
package mezzo.authz

# To give people a place in a team by other means, such as a claim of their tokens, add a rule for one of these three sets.
owned_teams contains name if some name in teams_listing_subject("owners")

joined_teams contains name if some name in owned_teams | teams_listing_subject("members")

viewed_teams contains name if some name in joined_teams | teams_listing_subject("viewers")

viewed_teams contains name if {
	count(input.subject.groups) > 0
	some name, team in data.teams
	in_one_of(team.viewer_groups)
}

# A team lists people as principals, and as "group:NAME". A principal with such a name isn't in that group.
# This gives the same answer as names_subject, but calling that for each member of each team would be slow.
teams_listing_subject(key) := by_principal | by_group if {
	by_principal := {name |
		not startswith(input.subject.principal, "group:")
		input.subject.principal in data.teams[name][key]
	}
	by_group := {name |
		count(input.subject.groups) > 0
		some entry in data.teams[name][key]
		names_group_of_subject(entry)
	}
}

names_subject(entry) if {
	entry == input.subject.principal
	not startswith(entry, "group:")
}

names_subject(entry) if names_group_of_subject(entry)

names_group_of_subject(entry) if {
	startswith(entry, "group:")
	trim_prefix(entry, "group:") in input.subject.groups
}
