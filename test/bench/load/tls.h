// TLS for load.c, compiled in with -DWITH_TLS and -lssl -lcrypto. Pending requests are encrypted
// together and leave in one write, as they do without TLS. The generator measures a local broker, so
// it does not verify the certificate. It offers one suite, so all brokers do the same work.
#ifdef WITH_TLS
#include <openssl/ssl.h>

typedef struct {
  SSL *ssl;
  BIO *out;
  Bytes plain;  // the requests whose records are in `out`
  size_t taken; // the bytes of `out` that the socket has taken
} Tls;

// Performs the handshake on a blocking socket.
static Tls *tls_open(int fd) {
  Tls *tls = calloc(1, sizeof *tls);
  tls->ssl = SSL_new(SSL_CTX_new(TLS_client_method()));
  SSL_set_min_proto_version(tls->ssl, TLS1_3_VERSION);
  SSL_set_ciphersuites(tls->ssl, "TLS_AES_128_GCM_SHA256");
  SSL_set_fd(tls->ssl, fd);
  if (SSL_connect(tls->ssl) != 1) die("the TLS handshake failed");
  tls->out = BIO_new(BIO_s_mem());
  SSL_set0_wbio(tls->ssl, tls->out);
  return tls;
}

// Like read(). `room` must hold a whole record, or epoll would miss the rest.
static ssize_t tls_read(Tls *tls, uint8_t *into, size_t room) {
  int count = SSL_read(tls->ssl, into, (int)room);
  if (count > 0) return count;
  errno = SSL_get_error(tls->ssl, count) == SSL_ERROR_WANT_READ ? EAGAIN : EPIPE;
  return -1;
}

// Like writev(). It returns 0 until the socket has taken all records of the first attempt.
static ssize_t tls_writev(Tls *tls, int fd, const struct iovec *parts, int count) {
  if (tls->plain.length == 0) {
    for (int i = 0; i < count; i++) put(&tls->plain, parts[i].iov_base, parts[i].iov_len);
    if (SSL_write(tls->ssl, tls->plain.at, (int)tls->plain.length) <= 0) die("cannot encrypt");
  }
  char *records;
  size_t length = (size_t)BIO_get_mem_data(tls->out, &records);
  ssize_t written = write(fd, records + tls->taken, length - tls->taken);
  if (written < 0) return written;
  tls->taken += (size_t)written;
  if (tls->taken < length) return 0;
  written = (ssize_t)tls->plain.length;
  tls->plain.length = tls->taken = 0;
  BIO_reset(tls->out);
  return written;
}
#else
typedef void Tls;
#define tls_open(fd) (die("--tls needs a build with OpenSSL"), NULL)
#define tls_read(tls, into, room) -1
#define tls_writev(tls, fd, parts, count) -1
#endif
