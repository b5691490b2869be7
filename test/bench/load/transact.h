// The mode `transact` of load.c: each of --connections producers commits transactions of one batch,
// one after the other. It speaks transaction version 2 (KIP-890): Produce v12 adds the partition,
// and EndTxn v5 returns the next epoch. A request that the broker cannot serve yet is repeated
// after 100 ms, which is Java's retry.backoff.ms. Latency runs from the Produce to the commit.

#define RETRY_NS 100000000
// A batch's producer id, epoch and sequence: their position, and their size in bits.
#define IDENTITY_AT 43
#define IDENTITY_BITS 112

typedef struct {
  char id[300];
  Connection leader, coordinator;
  Bytes produce, end;
  bool is_ending;
  uint64_t began, retry_at;
  uint8_t in[1024];
  size_t have;
} Producer;

// A CRC is linear. So that of a batch follows from the CRC with an identity of zeros, and from the
// change that each bit causes.
static uint32_t crc_of_zeros, crc_changes[IDENTITY_BITS];

static void prepare_identities(void) {
  memset(batch.at + IDENTITY_AT, 0, IDENTITY_BITS / 8);
  crc_of_zeros = crc32c(batch.at + 21, batch.length - 21);
  for (int bit = 0; bit < IDENTITY_BITS; bit++) {
    batch.at[IDENTITY_AT + bit / 8] = (uint8_t)(1 << bit % 8);
    crc_changes[bit] = crc32c(batch.at + 21, batch.length - 21) ^ crc_of_zeros;
    batch.at[IDENTITY_AT + bit / 8] = 0;
  }
}

static void stamp_identity(uint8_t *copy, const uint8_t *identity) {
  uint32_t crc = crc_of_zeros;
  for (int bit = 0; bit < IDENTITY_BITS; bit++) {
    if (identity[bit / 8] >> bit % 8 & 1) crc ^= crc_changes[bit];
  }
  store(copy + 17, crc, 4);
  memcpy(copy + IDENTITY_AT, identity, IDENTITY_BITS / 8);
}

static void set_identity(Producer *p, const uint8_t *id_and_epoch) {
  uint8_t identity[IDENTITY_BITS / 8] = {0}; // The sequence restarts with each epoch.
  memcpy(identity, id_and_epoch, 10);
  stamp_identity(p->produce.at + p->produce.length - 3 - batch.length, identity);
  memcpy(p->end.at + p->end.length - 12, identity, 10);
}

static void put_compact(Bytes *b, const void *from, size_t count) {
  size_t left = count + 1;
  for (; left > 127; left >>= 7) put_int(b, (int64_t)(left & 127) | 128, 1);
  put_int(b, (int64_t)left, 1);
  put(b, from, count);
}

static Bytes flexible_head(int api_key, int api_version, const char *id) {
  Bytes b = {0};
  put_header(&b, api_key, api_version);
  put_int(&b, 0, 1);
  put_compact(&b, id, strlen(id));
  return b;
}

static void encode_requests(Producer *p, int partition) {
  Bytes *b = &p->produce;
  *b = flexible_head(0, 12, p->id);
  put_int(b, -1, 2);
  put_int(b, 30000, 4);
  put_int(b, 2, 1); // one topic
  put_compact(b, opt.topic, strlen(opt.topic));
  put_int(b, 2, 1); // one partition
  put_int(b, partition, 4);
  put_compact(b, batch.at, batch.length);
  put_int(b, 0, 3); // no tags
  p->end = flexible_head(26, 5, p->id);
  put(&p->end, batch.at + IDENTITY_AT, 10);
  put_int(&p->end, 0x0100, 2); // commit, no tags
}

static void send_framed(Connection *c, Bytes *request) {
  store(request->at, request->length - 4, 4);
  send_all(c, request);
}

// Whether the response is complete in p->in.
static bool gather_response(Producer *p, Connection *c) {
  if (p->have == sizeof p->in) die("a response is larger than it may be");
  p->have += receive(c, p->in + p->have, sizeof p->in - p->have);
  if (p->have < 4 || p->have < 4 + load(p->in, 4)) return false;
  p->have = 0;
  return true;
}

// COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, NOT_ENOUGH_REPLICAS and
// CONCURRENT_TRANSACTIONS are retried. Other errors end the run.
static bool is_refused(const uint8_t *at) {
  int error = (int16_t)load(at, 2);
  if (error == 14 || error == 15 || error == 16 || error == 19 || error == 51) return true;
  if (error != 0) die("a request was refused with error code %d", error);
  return false;
}

// Sends FindCoordinator v1 or InitProducerId v1 and waits for the response.
static bool call(Producer *p, Connection *c, int api_key, int64_t argument, int argument_bytes) {
  Bytes request = {0};
  put_header(&request, api_key, 1);
  put_text(&request, p->id);
  put_int(&request, argument, argument_bytes);
  send_framed(c, &request);
  free(request.at);
  while (!gather_response(p, c)) usleep(200);
  return !is_refused(p->in + 12);
}

// The coordinator must be on --host.
static bool initialize(Producer *p) {
  if (!call(p, &p->leader, 10, 1, 1)) return false;
  p->coordinator.fd = connect_to((int)load(p->in + load(p->in, 4), 4));
  fcntl(p->coordinator.fd, F_SETFL, O_NONBLOCK);
  if (!call(p, &p->coordinator, 22, 60000, 4)) {
    close(p->coordinator.fd);
    return false;
  }
  set_identity(p, p->in + 14);
  return true;
}

static void send_next(Producer *p) {
  p->retry_at = 0;
  if (p->is_ending) send_framed(&p->coordinator, &p->end);
  else send_framed(&p->leader, &p->produce);
}

static Producer *open_producers(void) {
  Producer *producers = calloc((size_t)opt.connections, sizeof *producers);
  for (int i = 0; i < opt.connections; i++) {
    Producer *p = producers + i;
    snprintf(p->id, sizeof p->id, "%s-%d", opt.topic, i);
    encode_requests(p, i % opt.partitions);
    p->leader = all[i];
    for (int tries = 0; !initialize(p); tries++) {
      if (tries == 1200) die("%s has no coordinator", p->id);
      usleep(RETRY_NS / 1000);
    }
    p->coordinator.index = i;
    watch(&p->coordinator, EPOLL_CTL_ADD, EPOLLIN);
  }
  return producers;
}

static void run_transact(void) {
  if (strlen(opt.topic) > 126) die("transact wants a shorter --topic");
  batch = make_batch();
  store(batch.at + 21, 0x10, 2); // transactional
  prepare_identities();
  Producer *producers = open_producers();
  uint64_t t = now_ns(), warm = t + (uint64_t)(opt.warmup * 1e9);
  uint64_t end = warm + (uint64_t)(opt.seconds * 1e9);
  double cpu = cpu_seconds();
  for (int i = 0; i < opt.connections; i++) producers[i].began = producers[i].retry_at = t;
  // Each producer completes its last transaction, so that the next run finds idle brokers.
  for (int active = opt.connections; active > 0;) {
    if (t > end + 60000000000) die("%d transactions did not end", active);
    uint64_t wait = RETRY_NS;
    for (Producer *p = producers; p < producers + opt.connections; p++) {
      if (p->retry_at > t && p->retry_at - t < wait) wait = p->retry_at - t;
      if (p->retry_at != 0 && p->retry_at <= t) send_next(p);
    }
    struct epoll_event events[64];
    int count = wait_for_events(events, 64, wait);
    t = now_ns();
    for (int i = 0; i < count; i++) {
      Connection *c = events[i].data.ptr;
      Producer *p = producers + c->index;
      if (!gather_response(p, c)) continue;
      if (is_refused(p->in + (p->is_ending ? 13 : 16 + strlen(opt.topic)))) {
        p->retry_at = t + RETRY_NS;
        continue;
      }
      if (p->is_ending) {
        if (t >= warm && t < end) record_latency(t - p->began);
        set_identity(p, p->in + 15);
        p->began = t;
      }
      p->is_ending = !p->is_ending;
      if (p->is_ending || t < end) send_next(p);
      else active--;
    }
  }
  responseed = count_all;
  report_produce(opt.seconds, (cpu_seconds() - cpu) / (opt.warmup + opt.seconds), 0);
}
