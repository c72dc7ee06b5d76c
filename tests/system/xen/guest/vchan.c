// One end of a vchan (libxenvchan), the inter-domain channel that Qubes OS uses. The two ends
// connect through the Xenstore nodes below PATH. Each sends TEXT and prints the text it receives.
//
// usage: vchan server|client PEER_DOMID PATH TEXT
#include <libxenvchan.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(int argc, char** argv) {
  if (argc != 5) return 2;
  const int peer = atoi(argv[2]);
  struct libxenvchan* const channel = strcmp(argv[1], "server") == 0
                                          ? libxenvchan_server_init(NULL, peer, argv[3], 0, 0)
                                          : libxenvchan_client_init(NULL, peer, argv[3]);
  if (channel == NULL) {
    perror("cannot open the vchan");
    return 1;
  }
  channel->blocking = 1;
  char text[64] = "";
  snprintf(text, sizeof text, "%s", argv[4]);
  const int ok = libxenvchan_send(channel, text, sizeof text) == sizeof text &&
                 libxenvchan_recv(channel, text, sizeof text) == sizeof text;
  libxenvchan_close(channel);
  if (ok) printf("%.63s\n", text);
  return ok ? 0 : 1;
}
