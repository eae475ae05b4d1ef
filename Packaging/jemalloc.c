// The options of the allocator in a release's executable. MALLOC_CONF overrides them.
//
// `ulimit -d` counts mapped pages even if they are unused, so none are retained. Two arenas and a short decay keep few free pages,
// as SystemAllocator.keepLittle() does for glibc.
const char *malloc_conf = "retain:false,narenas:2,dirty_decay_ms:1000";
