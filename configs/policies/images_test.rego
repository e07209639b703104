package mezzo.shipped_test

test_teams_use_only_their_images if {
	batch := {"principal": "batch", "authenticated": true}
	every image in ["debian:stable", "registry.example.com/batch/job:7"] {
		count(images_denied(batch, [image])) == 0
	}
	every image in ["debian", "debian:stable2", "registry.example.com/web/app", "evil/registry.example.com/batch/job"] {
		count(images_denied(batch, ["debian:stable", image])) == 1
	}
	count(images_denied(web, ["anything"])) == 0
}

images_denied(subject, images) := {text |
	some text in denied(subject, "run_task", {"user": "web", "images": images})
	contains(text, "image")
}
