// ICU calls std::condition_variable::wait, whose default version needs the libstdc++ of GCC 12. RHEL 9 has that of GCC 11.
// This forwards to the older version, which differs only for cancelled threads. Afloat cancels none.

#define WAIT "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"

void afloat_old_wait(void *condition, void *lock);
__asm__(".symver afloat_old_wait, " WAIT "@GLIBCXX_3.4.11");

__attribute__((visibility("hidden"))) void afloat_wait(void *condition, void *lock) __asm__(WAIT);
void afloat_wait(void *condition, void *lock) { afloat_old_wait(condition, lock); }
