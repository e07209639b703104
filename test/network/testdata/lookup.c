// Prints the first address of a name, as `getent hosts` does. The tests link it with musl.
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv) {
	struct addrinfo *found;
	char text[64];
	if (argc != 2 || getaddrinfo(argv[1], NULL, NULL, &found) != 0 ||
	    getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) != 0) {
		return 2;
	}
	puts(text);
	return 0;
}
