/* A row for each job of the cluster, with how far each kind of its tasks is, and the branch numbers in force. */
#include "peer-top/top.h"

static double place (const struct top *top, const json_t *job)
{
    static const char *const members[ORDERS] = {[ORDER_BUSY] = "peers", [ORDER_DONE] = "done"};
    return (double)top_number (job, members[top->order] ? members[top->order] : "age_ms");
}

static void write_job (const json_t *job, struct text *text)
{
    char age[16], left[16] = "", share[16] = "";
    long long done = top_number (job, "done"), known = top_number (job, "known");
    const char *bystanders = text_of (job, "bystanders");
    char whose[100] = "";
    if (*text_of (job, "user"))
        snprintf (whose, sizeof whose, "%s%s%s", text_of (job, "user"),
                  *text_of (job, "from") ? "@" : "", text_of (job, "from"));
    if (json_object_get (job, "left_ms"))
        top_age (number_of (job, "left_ms"), left);
    if (known)
        snprintf (share, sizeof share, "%.0f%%", 100 * (double)done / (double)known);
    text_row (text, "%-24s %-22s %-8s %8s %10lld %10lld %5s %8s %5lld %-26s %-16s %s%s%s",
              text_of (job, "name"), text_of (job, "submitter"), text_of (job, "state"),
              top_age (number_of (job, "age_ms"), age), done, known, share, left,
              top_number (job, "peers"), text_of (job, "id"), whose, text_of (job, "why"),
              *bystanders ? "; " : "", bystanders);
}

static void write_kinds (const struct top *top, const json_t *job, struct text *text)
{
    const json_t *kind;
    for (size_t i = 0; (kind = json_array_get (json_object_get (job, "kinds"), i)); i++) {
        char mean[16] = "";
        if (top_number (kind, "mean_us"))
            snprintf (mean, sizeof mean, "%.3f", (double)top_number (kind, "mean_us") / 1000);
        text_row (text, "%-24s %-24s %10lld %10lld %7lld %7lld %11s", text_of (job, "name"),
                  top_kind (top, kind), top_number (kind, "done"), top_number (kind, "known"),
                  top_number (kind, "running"), top_number (kind, "failed"), mean);
    }
}

static void write_points (const json_t *job, struct text *text)
{
    const json_t *point;
    for (size_t i = 0; (point = json_array_get (json_object_get (job, "points"), i)); i++)
        text_row (text, "%-24s %-24s %6lld", text_of (job, "name"), text_of (point, "point"),
                  top_number (point, "number"));
}

static bool is_wanted (const struct top *top, const json_t *job)
{
    return top_wants (top, text_of (job, "name")) || top_wants (top, text_of (job, "submitter")) ||
           top_wants (top, text_of (job, "id")) || top_wants (top, text_of (job, "user")) ||
           top_wants (top, text_of (job, "from"));
}

static void write_users (const struct top *top, struct text *text)
{
    const json_t *user;
    char time[16];
    json_t *users = cluster_users (&top->cluster, top->now_ms);
    text_section (text, 0, "%-24s %7s %9s %10s", "USER", "RUNNING", "SUSPENDED", "SLOT TIME");
    for (size_t i = 0; (user = json_array_get (users, i)); i++) {
        const char *name = text_of (user, "user");
        if (top_wants (top, name))
            text_row (text, "%-24s %7lld %9lld %10s", *name ? name : "?",
                      top_number (user, "running"), top_number (user, "suspended"),
                      top_age (number_of (user, "slot_ms"), time));
    }
    json_decref (users);
}

void jobs_write (struct top *top, struct text *text)
{
    const json_t *job;
    uint32_t n_cut;
    json_t *jobs = jobs_join (&top->cluster, top->now_ms, &n_cut),
           *sorted = top_sorted (jobs, "id", place, top);
    text_section (text, 3, "%-24s %-22s %-8s %8s %10s %10s %5s %8s %5s %-26s %-16s %s", "JOB",
                  "SUBMITTER", "STATE", "AGE", "DONE", "OF", "", "LEFT", "PEERS", "ID", "USER",
                  "WHY IT IS NOT FASTER");
    for (size_t i = json_array_size (sorted); i--;) {
        if (!is_wanted (top, json_array_get (sorted, i)))
            json_array_remove (sorted, i);
    }
    for (size_t i = 0; (job = json_array_get (sorted, i)); i++)
        write_job (job, text);
    if (n_cut)
        text_row (text, "... %u more", n_cut);
    text_section (text, 0, "%-24s %-24s %10s %10s %7s %7s %11s", "JOB", "TASK", "DONE", "OF",
                  "RUNNING", "FAILED", "MEAN ms");
    for (size_t i = 0; (job = json_array_get (sorted, i)); i++)
        write_kinds (top, job, text);
    text_section (text, 0, "%-24s %-24s %6s", "JOB", "BRANCH POINT", "NUMBER");
    for (size_t i = 0; (job = json_array_get (sorted, i)); i++)
        write_points (job, text);
    write_users (top, text);
    json_decref (sorted);
    json_decref (jobs);
}
