package model

// maxTopicNameBytes is Kafka's limit.
const maxTopicNameBytes = 249

// ValidateTopicName checks a name against [A-Za-z0-9._-]{1,249}. That allows more than ValidateName does.
func ValidateTopicName(field, name string) *Error {
	switch {
	case name == "":
		return Invalid(field, "is empty; use 1 to %d of A-Z a-z 0-9 . _ -", maxTopicNameBytes)
	case name == "." || name == "..":
		return ValidateName(field, name)
	case len(name) > maxTopicNameBytes:
		return Invalid(field, "has %d characters; at most %d are allowed", len(name), maxTopicNameBytes)
	}
	for i, c := range name {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-' {
			return Invalid(field, "%q has %q at position %d; only A-Z a-z 0-9 . _ - are allowed", name, c, i)
		}
	}
	return nil
}
