// The mode `workload` of load.c: idempotent producers and consumer groups on a whole cluster.
//
// Each of --connections producers writes to every partition in turn. Like Java's producer, it has
// --depth requests in flight to each broker, and a request carries one waiting batch of each
// partition. Each group has MEMBERS members that join, heartbeat, fetch in sessions and commit.
// Latency runs from the time a batch was due until a group has it. Without --rate, a batch is due
// whenever the slowest group lacks fewer than BACKLOG_MAX, so the groups hold the measured rate.
//
// The run fails unless every group gets every batch once, in order and intact, and the
// coordinators return the end offsets as committed. All brokers must be on --host.

#define GROUPS 3
#define MEMBERS 2
#define BROKERS_MAX 8
#define BACKLOG_MAX 2000
#define REQUEST_BYTES_MAX (1 << 20)
#define COMMIT_NS 100000000
#define HEARTBEAT_NS 3000000000
#define DRAIN_NS 30000000000

enum {
  PRODUCE, FETCH, LIST_OFFSETS, METADATA, OFFSET_COMMIT = 8, OFFSET_FETCH, FIND_COORDINATOR,
  JOIN_GROUP, HEARTBEAT, LEAVE_GROUP, SYNC_GROUP, INIT_PRODUCER_ID = 22,
};

// A connection with buffers. The last request's API determines how a response is read.
typedef struct {
  Connection c;
  Bytes in, out;
  size_t taken, written, frame_at;
  int api, in_flight;
  struct Member *member;
  Bytes waiting; // a producer's batch numbers, from `waiting_at` on
  size_t waiting_at;
  int broker, session, epoch;
} Link;

// A group's progress in one partition.
typedef struct {
  struct Member *owner;
  int64_t offset, asked, committed;
} Position;

typedef struct {
  char name[300];
  Position *positions;
  uint32_t *batches; // received, by partition and producer
  uint64_t received;
} Group;

typedef struct Member {
  Group *group;
  char id[300];
  int generation;
  Link coordinator, leaders[BROKERS_MAX];
  uint64_t commit_at, heartbeat_at;
} Member;

static int broker_count, ports[BROKERS_MAX], *leader_of;
static int64_t *first_offsets;
static uint8_t (*identities)[IDENTITY_BITS / 8];
static Link (*senders)[BROKERS_MAX];
static Group groups[GROUPS];
static Member members[GROUPS * MEMBERS];
static Bytes due_times; // by batch number
static uint64_t issued, acknowledged, measured_from;

#define EACH_MEMBER(m) for (Member *m = members; m < members + GROUPS * MEMBERS; m++)
#define EACH_PARTITION(p) for (int p = 0; p < opt.partitions; p++)

// ---- frames ----------------------------------------------------------------------------------

static const uint8_t *cursor, *cursor_end;

static const uint8_t *skip(int64_t count) {
  if (count > cursor_end - cursor) die("a response is shorter than it says");
  const uint8_t *at = cursor;
  if (count > 0) cursor += count;
  return at;
}

static int64_t get(int count) {
  int unused_bits = 64 - 8 * count;
  return (int64_t)(load(skip(count), count) << unused_bits) >> unused_bits;
}

static void get_text(char into[300]) {
  int length = (int)get(2);
  snprintf(into, 300, "%.*s", length, skip(length));
}

static int get_partition(void) {
  int64_t partition = get(4);
  if (partition < 0 || partition >= opt.partitions) die("the topic has other partitions");
  return (int)partition;
}

// Returns the partition count of a list of at most one topic.
static int get_topic(void) {
  if (get(4) == 0) return 0;
  skip(get(2));
  return (int)get(4);
}

static void expect_success(const Link *l) {
  int error = (int)get(2);
  if (error != 0) die("API %d was refused with error code %d", l->api, error);
}

static void open_link(Link *l, int port) {
  l->c.fd = connect_to(port);
  fcntl(l->c.fd, F_SETFL, O_NONBLOCK);
  watch(&l->c, EPOLL_CTL_ADD, EPOLLIN);
}

static Bytes *begin(Link *l, int api, int version) {
  l->api = api;
  l->frame_at = l->out.length;
  put_header(&l->out, api, version);
  return &l->out;
}

// Writes a list of one topic. Returns the position of its partition count, which starts at 0.
static size_t put_topic(Bytes *b) {
  put_int(b, 1, 4);
  put_text(b, opt.topic);
  put_int(b, 0, 4);
  return b->length - 4;
}

static void put_partition(Bytes *b, size_t count_at, int partition) {
  store(b->at + count_at, load(b->at + count_at, 4) + 1, 4);
  put_int(b, partition, 4);
}

static void write_out(Link *l) {
  ssize_t count = write(l->c.fd, l->out.at + l->written, l->out.length - l->written);
  if (count < 0 && errno != EAGAIN) die("the broker closed the connection");
  if (count > 0) l->written += (size_t)count;
  bool is_full = l->written < l->out.length;
  if (!is_full) l->written = l->out.length = 0;
  if (is_full != l->c.awaits_room) watch(&l->c, EPOLL_CTL_MOD, EPOLLIN | (is_full ? EPOLLOUT : 0));
  l->c.awaits_room = is_full;
}

static void submit(Link *l) {
  store(l->out.at + l->frame_at, l->out.length - l->frame_at - 4, 4);
  l->in_flight++;
  write_out(l);
}

static void read_in(Link *l) {
  Bytes *in = &l->in;
  if (l->taken == in->length) l->taken = in->length = 0;
  if (in->capacity - in->length < 65536) {
    in->capacity = in->capacity * 2 + 65536;
    if ((in->at = realloc(in->at, in->capacity)) == NULL) die("out of memory");
  }
  in->length += receive(&l->c, in->at + in->length, in->capacity - in->length);
}

// Points the cursor at the body of the next response, if that is complete.
static bool next_response(Link *l) {
  size_t have = l->in.length - l->taken;
  if (have < 4 || have < 4 + load(l->in.at + l->taken, 4)) return false;
  cursor = l->in.at + l->taken + 8;
  l->taken += 4 + load(l->in.at + l->taken, 4);
  cursor_end = l->in.at + l->taken;
  l->in_flight--;
  return true;
}

static void await_response(Link *l) {
  for (uint64_t end = now_ns() + DRAIN_NS; read_in(l), !next_response(l); usleep(200)) {
    if (now_ns() > end) die("API %d got no response", l->api);
    if (l->c.awaits_room) write_out(l);
  }
}

static void exchange(Link *l) {
  submit(l);
  await_response(l);
}

// Reads an error code. Waits and returns true if a coordinator is not ready yet.
static bool must_retry(void) {
  static int retries;
  if (!is_refused(skip(2))) return false;
  if (++retries == 600) die("a coordinator is not available");
  usleep(RETRY_NS / 1000);
  return true;
}

// ---- producers -------------------------------------------------------------------------------

// Batch number n belongs to producer n % producers. Each producer starts at another partition.
static int first_partition(int producer) { return producer * opt.partitions / opt.connections; }

static int partition_of(uint64_t n) {
  int producer = (int)(n % opt.connections);
  return (int)((n / opt.connections + first_partition(producer)) % opt.partitions);
}

static uint64_t number_of(int producer, int partition, uint64_t round) {
  int turn = (partition - first_partition(producer) + opt.partitions) % opt.partitions;
  return (round * opt.partitions + turn) * opt.connections + producer;
}

// Makes `batch` the batch with number n.
static void stamp(uint64_t n) {
  uint8_t *identity = identities[n % opt.connections];
  store(identity + 10, n / opt.connections / opt.partitions * opt.records, 4);
  stamp_identity(batch.at, identity);
}

static void open_senders(Link *any) {
  identities = calloc((size_t)opt.connections, sizeof *identities);
  senders = calloc((size_t)opt.connections, sizeof *senders);
  for (int i = 0; i < opt.connections; i++) {
    do {
      put_int(begin(any, INIT_PRODUCER_ID, 1), -1, 2);
      put_int(&any->out, 60000, 4);
      exchange(any);
      skip(4);
    } while (must_retry());
    memcpy(identities[i], skip(10), 10);
    for (int at = 0; at < broker_count; at++) open_link(senders[i] + at, ports[at]);
  }
}

static void send_batches(Link *l) {
  while (l->in_flight < opt.depth && l->waiting_at < l->waiting.length) {
    Bytes *b = begin(l, PRODUCE, 7);
    put_int(b, -1, 2); // no transaction
    put_int(b, -1, 2); // acks
    put_int(b, 30000, 4);
    size_t count_at = put_topic(b);
    uint64_t first = load(l->waiting.at + l->waiting_at, 8);
    do {
      uint64_t n = load(l->waiting.at + l->waiting_at, 8);
      if (n - first >= (uint64_t)opt.partitions * opt.connections) break; // a partition repeats
      put_partition(b, count_at, partition_of(n));
      put_int(b, (int64_t)batch.length, 4);
      stamp(n);
      put(b, batch.at, batch.length);
      l->waiting_at += 8;
    } while (l->waiting_at < l->waiting.length &&
             b->length - l->frame_at + batch.length < REQUEST_BYTES_MAX);
    submit(l);
  }
  if (l->waiting_at == l->waiting.length) l->waiting_at = l->waiting.length = 0;
}

static void enqueue(uint64_t due) {
  put_int(&due_times, (int64_t)due, 8);
  Link *l = senders[issued % opt.connections] + leader_of[partition_of(issued)];
  put_int(&l->waiting, (int64_t)issued++, 8);
}

static void take_acknowledgements(Link *l) {
  for (int left = get_topic(); left > 0; left--, acknowledged++) {
    skip(4);
    expect_success(l);
    skip(24);
  }
}

// ---- consumers -------------------------------------------------------------------------------

// Within a session, a request lists only the partitions whose offset has changed.
static void send_fetch(Link *l) {
  Bytes *b = begin(l, FETCH, 11);
  put_int(b, -1, 4); // no replica
  put_int(b, 500, 4); // Java's defaults: the wait, the least and the most bytes
  put_int(b, 1, 4);
  put_int(b, 50 << 20, 4);
  put_int(b, 0, 1); // read uncommitted
  put_int(b, l->session, 4);
  put_int(b, l->epoch++, 4);
  size_t count_at = put_topic(b);
  EACH_PARTITION(p) {
    Position *at = l->member->group->positions + p;
    if (at->owner != l->member || leader_of[p] != l->broker || at->asked == at->offset) continue;
    put_partition(b, count_at, p);
    put_int(b, -1, 4);
    put_int(b, at->asked = at->offset, 8);
    put_int(b, -1, 8);
    put_int(b, 1 << 20, 4);
  }
  put_int(b, 0, 4);
  put_text(b, "");
  submit(l);
}

static void deliver(Group *g, int partition, const uint8_t *at, size_t length, uint64_t t) {
  int producer = 0;
  while (memcmp(at + IDENTITY_AT, identities[producer], 10) != 0) {
    if (++producer == opt.connections) die("someone else writes to the topic");
  }
  uint64_t n = number_of(producer, partition, g->batches[partition * opt.connections + producer]++);
  stamp(n);
  int64_t *offset = &g->positions[partition].offset;
  // The broker sets the first 16 bytes. The others include the sequence.
  if (n >= issued || (int64_t)load(at, 8) != *offset || length != batch.length ||
      memcmp(at + 16, batch.at + 16, length - 16) != 0) {
    die("%s got a wrong batch at %lld of partition %d", g->name, (long long)*offset, partition);
  }
  *offset += opt.records;
  g->received++;
  uint64_t due = load(due_times.at + n * 8, 8);
  if (due >= measured_from) record_latency(t - due);
}

static void take_records(Link *l) {
  uint64_t t = now_ns();
  skip(4);
  expect_success(l);
  if ((l->session = (int)get(4)) == 0) die("the broker opened no fetch session");
  for (int left = get_topic(); left > 0; left--) {
    int partition = get_partition();
    expect_success(l);
    skip(24);
    skip(get(4) * 16);
    skip(4);
    const uint8_t *at = skip(get(4));
    // Kafka may end with a part of a batch.
    for (size_t length; at + 12 <= cursor; at += length) {
      length = 12 + load(at + 8, 4);
      if (at + length <= cursor) deliver(l->member->group, partition, at, length, t);
    }
  }
  send_fetch(l);
}

static Bytes *begin_as_member(Member *m, int api, int version) {
  Bytes *b = begin(&m->coordinator, api, version);
  put_text(b, m->group->name);
  put_int(b, m->generation, 4);
  put_text(b, m->id);
  return b;
}

static bool has_progress(const Member *m, int partition) {
  const Position *at = m->group->positions + partition;
  return at->owner == m && at->committed != at->offset;
}

// Commits the offsets that have changed. Returns false if there are none.
static bool send_commit(Member *m) {
  bool is_needed = false;
  EACH_PARTITION(p) is_needed |= has_progress(m, p);
  if (!is_needed) return false;
  Bytes *b = begin_as_member(m, OFFSET_COMMIT, 5);
  size_t count_at = put_topic(b);
  EACH_PARTITION(p) {
    if (!has_progress(m, p)) continue;
    put_partition(b, count_at, p);
    put_int(b, m->group->positions[p].committed = m->group->positions[p].offset, 8);
    put_text(b, "");
  }
  submit(&m->coordinator);
  return true;
}

static void take_confirmation(Link *l) {
  skip(4);
  if (l->api == HEARTBEAT) return expect_success(l);
  for (int left = get_topic(); left > 0; left--) {
    skip(4);
    expect_success(l);
  }
}

static void keep_membership(Member *m, uint64_t t) {
  if (m->coordinator.in_flight > 0) return;
  if (t >= m->heartbeat_at) {
    m->heartbeat_at = t + HEARTBEAT_NS;
    begin_as_member(m, HEARTBEAT, 1);
    submit(&m->coordinator);
  } else if (t >= m->commit_at && send_commit(m)) {
    m->commit_at = t + COMMIT_NS;
  }
}

// ---- joining and leaving ---------------------------------------------------------------------

static void put_sized(Bytes *b, Bytes part) {
  put_int(b, (int64_t)part.length, 4);
  put(b, part.at, part.length);
  free(part.at);
}

static void send_join(Member *m) {
  Bytes *b = begin(&m->coordinator, JOIN_GROUP, 3), subscription = {0};
  put_text(b, m->group->name);
  put_int(b, 45000, 4);
  put_int(b, 60000, 4);
  put_text(b, m->id);
  put_text(b, "consumer");
  put_int(b, 1, 4);
  put_text(b, "roundrobin");
  put_int(&subscription, 0, 2);
  put_topic(&subscription); // The count stands for empty user data.
  put_sized(b, subscription);
  submit(&m->coordinator);
}

// Returns the count of the members that follow, or -1 if the join must be repeated.
static int await_join(Member *m) {
  await_response(&m->coordinator);
  skip(4);
  if (must_retry()) return -1;
  m->generation = (int)get(4);
  skip(get(2));
  skip(get(2));
  get_text(m->id);
  return (int)get(4);
}

// The group's first member leads it, and sends the assignments of all.
static void sync_member(Member *m, int assignments) {
  Bytes *b = begin_as_member(m, SYNC_GROUP, 1);
  put_int(b, assignments, 4);
  for (int i = 0; i < assignments; i++) {
    Bytes assignment = {0};
    put_int(&assignment, 0, 2);
    size_t count_at = put_topic(&assignment);
    for (int p = i; p < opt.partitions; p += MEMBERS) put_partition(&assignment, count_at, p);
    put_int(&assignment, 0, 4);
    put_text(b, m[i].id);
    put_sized(b, assignment);
  }
  exchange(&m->coordinator);
  skip(4);
  expect_success(&m->coordinator);
  skip(4 + 2);
  for (int left = get_topic(); left > 0; left--) {
    int p = get_partition();
    m->group->positions[p] = (Position){m, first_offsets[p], -1, -1};
    Link *l = m->leaders + leader_of[p];
    if (l->member == NULL) open_link(l, ports[leader_of[p]]);
    l->member = m;
    l->broker = leader_of[p];
  }
}

static void join_group(Link *any, int index) {
  Group *g = groups + index;
  Member *first = members + index * MEMBERS;
  snprintf(g->name, sizeof g->name, "%s-%d", opt.topic, index);
  g->positions = calloc((size_t)opt.partitions, sizeof *g->positions);
  g->batches = calloc((size_t)opt.partitions * opt.connections, sizeof *g->batches);
  do {
    put_text(begin(any, FIND_COORDINATOR, 1), g->name);
    put_int(&any->out, 0, 1);
    exchange(any);
    skip(4);
  } while (must_retry());
  for (Member *m = first; m < first + MEMBERS; m++) {
    m->group = g;
    open_link(&m->coordinator, (int)load(cursor_end - 4, 4));
  }
  do send_join(first);
  while (await_join(first) < 0);
  for (int i = 1; i < MEMBERS; i++) send_join(first + i);
  for (int tries = 0; send_join(first), await_join(first) != MEMBERS; tries++) {
    if (tries == 100) die("%s does not have %d members", g->name, MEMBERS);
    usleep(RETRY_NS / 1000);
  }
  for (int i = 1; i < MEMBERS; i++) await_join(first + i);
  for (int i = 0; i < MEMBERS; i++) sync_member(first + i, i == 0 ? MEMBERS : 0);
}

// Commits, compares the coordinator's offsets with the batches that were produced, and leaves.
static void verify_and_leave(Member *first) {
  Link *l = &first->coordinator;
  for (Member *m = first; m < first + MEMBERS; m++) {
    while (m->coordinator.in_flight > 0 || send_commit(m)) {
      await_response(&m->coordinator);
      take_confirmation(&m->coordinator);
    }
  }
  put_text(begin(l, OFFSET_FETCH, 2), first->group->name);
  put_int(&l->out, -1, 4); // all topics
  exchange(l);
  int64_t records = 0;
  for (int left = get_topic(); left > 0; left--) {
    records -= first_offsets[get_partition()];
    records += get(8);
    skip(get(2));
    expect_success(l);
  }
  if (records != (int64_t)issued * opt.records) die("%s lost a commit", first->group->name);
  for (Member *m = first; m < first + MEMBERS; m++) {
    put_text(begin(&m->coordinator, LEAVE_GROUP, 1), m->group->name);
    put_text(&m->coordinator.out, m->id);
    exchange(&m->coordinator);
  }
}

// ---- the run ---------------------------------------------------------------------------------

static void find_leaders(Link *any) {
  int ids[BROKERS_MAX];
  put_int(begin(any, METADATA, 1), 1, 4);
  put_text(&any->out, opt.topic);
  exchange(any);
  if ((broker_count = (int)get(4)) > BROKERS_MAX) die("the cluster has too many brokers");
  for (int i = 0; i < broker_count; i++) {
    ids[i] = (int)get(4);
    skip(get(2));
    ports[i] = (int)get(4);
    skip(get(2));
  }
  skip(4 + 4);
  expect_success(any);
  skip(get(2) + 1);
  if (get(4) != opt.partitions) die("the topic has other partitions");
  leader_of = calloc((size_t)opt.partitions, sizeof *leader_of);
  EACH_PARTITION(unused) {
    expect_success(any);
    int p = get_partition(), leader = (int)get(4);
    for (int i = 0; i < broker_count; i++) leader_of[p] = ids[i] == leader ? i : leader_of[p];
    skip(get(4) * 4);
    skip(get(4) * 4);
  }
}

static void find_ends(Link *l, int broker) {
  put_int(begin(l, LIST_OFFSETS, 1), -1, 4);
  size_t count_at = put_topic(&l->out);
  EACH_PARTITION(p) {
    if (leader_of[p] != broker) continue;
    put_partition(&l->out, count_at, p);
    put_int(&l->out, -1, 8); // latest
  }
  exchange(l);
  for (int left = get_topic(); left > 0; left--) {
    int p = get_partition();
    expect_success(l);
    skip(8);
    first_offsets[p] = get(8);
  }
}

static void prepare_workload(void) {
  static Link any;
  batch = opt.batch_file && *opt.batch_file ? read_batch() : make_batch();
  prepare_identities();
  open_link(&any, opt.port);
  find_leaders(&any);
  open_senders(&any);
  first_offsets = calloc((size_t)opt.partitions, sizeof *first_offsets);
  for (int broker = 0; broker < broker_count; broker++) find_ends(senders[0] + broker, broker);
  for (int i = 0; i < GROUPS; i++) join_group(&any, i);
  EACH_MEMBER(m) {
    for (Link *l = m->leaders; l < m->leaders + broker_count; l++) if (l->member) send_fetch(l);
  }
}

// The batches that the slowest group lacks.
static uint64_t backlog(void) {
  uint64_t least = issued;
  for (int i = 0; i < GROUPS; i++) least = groups[i].received < least ? groups[i].received : least;
  return issued - least;
}

static void serve(Link *l, uint32_t events) {
  if (events & EPOLLOUT) write_out(l);
  if (events & ~(uint32_t)EPOLLOUT) read_in(l);
  while (next_response(l)) {
    if (l->api == PRODUCE) take_acknowledgements(l);
    else if (l->api == FETCH) take_records(l);
    else take_confirmation(l);
  }
}

static void run_workload(void) {
  prepare_workload();
  uint64_t start = now_ns(), t = start;
  measured_from = start + (uint64_t)(opt.warmup * 1e9);
  uint64_t measured_to = measured_from + (uint64_t)(opt.seconds * 1e9);
  double cpu = cpu_seconds();
  for (; t < measured_to || backlog() > 0 || acknowledged < issued; t = now_ns()) {
    if (t > measured_to + DRAIN_NS) die("%llu were not delivered", (unsigned long long)backlog());
    uint64_t wait = COMMIT_NS;
    while (opt.rate == 0 && t < measured_to && backlog() < BACKLOG_MAX) enqueue(t);
    while (opt.rate > 0) {
      uint64_t due = start + (uint64_t)((double)issued * 1e9 / opt.rate);
      if (due > t && due - t < wait) wait = due - t;
      if (due > t || due >= measured_to) break;
      enqueue(due);
    }
    for (int i = 0; i < opt.connections; i++) {
      for (int broker = 0; broker < broker_count; broker++) send_batches(senders[i] + broker);
    }
    EACH_MEMBER(m) keep_membership(m, t);
    struct epoll_event events[64];
    int count = wait_for_events(events, 64, wait);
    for (int i = 0; i < count; i++) serve(events[i].data.ptr, events[i].events);
  }
  double seconds = (double)(t - start) / 1e9;
  cpu = (cpu_seconds() - cpu) / seconds;
  for (int i = 0; i < GROUPS; i++) verify_and_leave(members + i * MEMBERS);
  // The rate covers the whole run, until the last group has the last batch.
  responseed = (uint64_t)((double)issued * (1 - opt.warmup / seconds));
  report_produce(seconds - opt.warmup, cpu, 0);
}
