// One end of a vchan (libxenvchan), as Qubes OS has them between all its domains. The two ends find
// each other by nodes below PATH. Each sends TEXT, and prints what the other one sent.
// usage: vchan server|client OTHER_DOMID PATH TEXT
#include <libxenvchan.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(int argc, char** argv) {
  if (argc != 5) return 2;
  const int other = atoi(argv[2]);
  struct libxenvchan* const channel = strcmp(argv[1], "server") == 0
                                          ? libxenvchan_server_init(NULL, other, argv[3], 0, 0)
                                          : libxenvchan_client_init(NULL, other, argv[3]);
  if (channel == NULL) {
    perror("vchan");
    return 1;
  }
  channel->blocking = 1;
  char text[64] = "";
  snprintf(text, sizeof text, "%s", argv[4]);
  const int is_done = libxenvchan_send(channel, text, sizeof text) == sizeof text &&
                      libxenvchan_recv(channel, text, sizeof text) == sizeof text;
  libxenvchan_close(channel);
  if (is_done) printf("%.63s\n", text);
  return is_done ? 0 : 1;
}
