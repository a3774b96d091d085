/* The usual call of a watched lock: `_recorded` of lock.py once more, at a fraction of its cost.
 *
 * Python takes more than 2% of a lock on Redis even to write down four times. After a wait for the network each object
 * that is touched costs a microsecond, so the count of calls, the place in the file and a lock's only grant are plain
 * numbers here. All that is rare stays in lock.py and is called by its name there. The GIL guards all of it.
 *
 * Where this file can't be compiled (no compiler, not Linux), Python does everything; the same tests run on both.
 */

#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <endian.h>
#include <time.h>

typedef unsigned long long Number;
enum { ACQUIRE = 'A', RELEASE = 'R', OK = 'O' };

/* The names of lock.py, and two of its functions where they are known to stay as they are. */
static PyObject *names, *running_loop;
static int plain_threads;

/* Calls a function of lock.py, and takes over `args`. */
static PyObject *in_python(const char *function, PyObject *args) {
    PyObject *found = args ? PyMapping_GetItemString(names, function) : NULL;
    PyObject *answer = found ? PyObject_CallObject(found, args) : NULL;
    Py_XDECREF(found);
    Py_XDECREF(args);
    return answer;
}

/* These two take over what a call answered, and give -1 where it raised. */
static int done(PyObject *answer) {
    if (!answer) return -1;
    Py_DECREF(answer);
    return 0;
}

static int as_number(PyObject *answer, Number *number) {
    if (answer) *number = PyLong_AsUnsignedLongLongMask(answer);
    return done(answer) < 0 || PyErr_Occurred() ? -1 : 0;
}

/* ---- lines */

static Py_buffer chunk;
static Py_ssize_t written;
static Number calls;

static char *room(Py_ssize_t size) {
    if (size > chunk.len - written) return NULL;
    written += size;
    return (char *)chunk.buf + written - size;
}

static PyObject *write_to(PyObject *Py_UNUSED(module), PyObject *map) {
    Py_buffer next = {0};
    Number begin = 0;
    if (map != Py_None
        && (as_number(PyObject_CallMethod(map, "tell", NULL), &begin) < 0
            || PyObject_GetBuffer(map, &next, PyBUF_WRITABLE) < 0))
        return NULL;
    Py_buffer last = chunk;
    Py_ssize_t end = written;
    chunk = next;
    written = begin;
    int failed = last.obj && done(PyObject_CallMethod(last.obj, "seek", "n", end)) < 0;
    PyBuffer_Release(&last);
    return failed ? NULL : Py_NewRef(Py_None);
}

static PyObject *put(PyObject *Py_UNUSED(module), PyObject *line) {
    char *bytes, *to;
    Py_ssize_t size;
    if (PyBytes_AsStringAndSize(line, &bytes, &size) < 0) return NULL;
    if (!(to = room(size))) return PyErr_Format(PyExc_ValueError, "no room");
    memcpy(to, bytes, size);
    Py_RETURN_NONE;
}

static PyObject *next_number(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(nothing)) {
    return PyLong_FromUnsignedLongLong(++calls);
}

static Number now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return (Number)now.tv_sec * 1000000000 + now.tv_nsec;
}

static inline int write_line(char kind, Number *numbers, int count, const char *end, Py_ssize_t end_size) {
    Py_ssize_t size = 1 + 8 * count + end_size;
    PyObject *line = NULL;
    char *to = room(size);
    if (!to) {
        if (!(line = PyBytes_FromStringAndSize(NULL, size))) return -1;
        to = PyBytes_AS_STRING(line);
    }
    for (int at = 0; at < count; at++) numbers[at] = htole64(numbers[at]);
    to[0] = kind;
    memcpy(to + 1, numbers, 8 * count);
    memcpy(to + 1 + 8 * count, end, end_size - 1);
    /* A line counts by its last byte, and the process may be killed at any other. */
    __atomic_store_n(to + size - 1, end[end_size - 1], __ATOMIC_RELEASE);
    return line ? done(in_python("_write", Py_BuildValue("(N)", line))) : 0;
}

/* ---- what is known of a lock */

typedef struct {
    PyObject_HEAD
    /* `_watched_state`, which is set once, and its items. */
    PyObject *state, *lock, *about, *grants, *granted;
    /* The newest grant, or 0. It joins the others before anybody looks at them. */
    Number holder, grant;
} State;

static int join_grants(State *self) {
    if (!self->grant) return 0;
    PyObject *holder = PyLong_FromUnsignedLongLong(self->holder), *grant = PyLong_FromUnsignedLongLong(self->grant);
    self->grant = 0;
    int failed = holder && grant ? PyDict_SetItem(self->grants, holder, grant) : -1;
    Py_XDECREF(holder);
    Py_XDECREF(grant);
    return failed;
}

static PyObject *get_state(State *self, void *Py_UNUSED(nothing)) {
    if (!self->state) return PyErr_Format(PyExc_TypeError, "no lock is watched");
    return join_grants(self) < 0 ? NULL : Py_NewRef(self->state);
}

static int set_state(State *self, PyObject *state, void *Py_UNUSED(nothing)) {
    if (self->state || !state) return done(PyErr_Format(PyExc_TypeError, "the state is set once"));
    if (!PyArg_ParseTuple(state, "OSO!O", &self->lock, &self->about, &PyDict_Type, &self->grants, &self->granted))
        return -1;
    self->state = Py_NewRef(state);
    return 0;
}

static int traverse(State *self, visitproc visit, void *arg) {
    Py_VISIT(self->state);
    return 0;
}

static void dealloc(State *self) {
    PyObject_GC_UnTrack(self);
    Py_CLEAR(self->state);
    Py_TYPE(self)->tp_free(self);
}

static PyTypeObject StateType = {
    PyVarObject_HEAD_INIT(NULL, 0)
    .tp_name = "fencepost.watching._calls.State",
    .tp_basicsize = sizeof(State),
    .tp_flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE | Py_TPFLAGS_HAVE_GC,
    .tp_new = PyType_GenericNew,
    .tp_traverse = (traverseproc)traverse,
    .tp_dealloc = (destructor)dealloc,
    .tp_getset = (PyGetSetDef[]){{"_watched_state", (getter)get_state, (setter)set_state, NULL, NULL}, {0}},
};

/* ---- a call */

static int is_built_in(const char *name) {
    PyObject *found = PyDict_GetItemString(names, name);
    return found && PyCFunction_Check(found);
}

static int caller(Number *who) {
    if (!running_loop && is_built_in("_running_loop"))
        running_loop = Py_NewRef(PyDict_GetItemString(names, "_running_loop"));
    PyObject *loop = running_loop ? PyObject_CallNoArgs(running_loop) : in_python("_running_loop", PyTuple_New(0));
    int in_a_loop = loop != Py_None;
    if (done(loop) < 0) return -1;
    if (in_a_loop || !plain_threads)
        return as_number(in_python(in_a_loop ? "_task" : "get_ident", PyTuple_New(0)), who);
    *who = PyThread_get_thread_ident();
    return 0;
}

static int give_back(State *self, Number who, Number *grant) {
    if (self->grant && self->holder == who && !PyDict_GET_SIZE(self->grants)) {
        *grant = self->grant;
        self->grant = 0;
        return 0;
    }
    if (join_grants(self) < 0) return -1;
    return as_number(in_python("_given_back", Py_BuildValue("OK", self->grants, who)), grant);
}

static PyObject *raised(Number number) {
    PyObject *kind, *problem, *traceback;
    PyErr_Fetch(&kind, &problem, &traceback);
    PyErr_NormalizeException(&kind, &problem, &traceback);
    if (done(in_python("_unknown", Py_BuildValue("KN", number, PyType_GetName(Py_TYPE(problem))))) == 0) {
        PyErr_Restore(kind, problem, traceback);
    } else { /* such as Ctrl-C meanwhile, which goes first */
        Py_DECREF(kind);
        Py_DECREF(problem);
        Py_XDECREF(traceback);
    }
    return NULL;
}

/* Takes over `answer`. */
static PyObject *returned(State *self, PyObject *name, char f, PyObject *answer, Number who, Number number) {
    int entered = answer == self->lock && PyUnicode_CompareWithASCIIString(name, "__enter__") == 0;
    int yes = answer == Py_True && self->granted == (PyObject *)&PyBool_Type;
    if (f == ACQUIRE ? !yes && !entered : answer != Py_None)
        return in_python("_returned", Py_BuildValue("OONKK", self, name, answer, who, number));
    Py_DECREF(answer); /* True, None or the lock, which all live on */
    if (f == ACQUIRE) {
        if (join_grants(self) < 0) return NULL;
        self->holder = who;
        self->grant = number;
    }
    if (write_line(OK, (Number[]){number, now_ns()}, 2, "\n", 1) < 0) return NULL;
    return Py_NewRef(entered ? (PyObject *)self : answer);
}

static PyObject *call(State *self, PyObject *name, char f, PyObject *const *args, Py_ssize_t count, PyObject *named) {
    if (!self->state) return get_state(self, NULL);
    PyObject *method = PyObject_GetAttr(self->lock, name), *about = self->about, *answer = NULL;
    Number who, grant = 0;
    if (method && caller(&who) == 0 && (f == ACQUIRE || give_back(self, who, &grant) == 0)) {
        Number number = ++calls, numbers[] = {number, now_ns(), who, grant};
        if (write_line(f, numbers, 4, PyBytes_AS_STRING(about), PyBytes_GET_SIZE(about)) == 0) {
            answer = PyObject_Vectorcall(method, args, count, named);
            answer = answer ? returned(self, name, f, answer, who, number) : raised(number);
        }
    }
    Py_XDECREF(method);
    return answer;
}

/* ---- what Python sees; _calls.pyi says what it is for */

#define EACH_METHOD(DO) \
    DO(acquire, ACQUIRE) DO(__enter__, ACQUIRE) DO(__aenter__, ACQUIRE) \
    DO(release, RELEASE) DO(__exit__, RELEASE) DO(__aexit__, RELEASE)
#define FUNCTION(name, f) \
    static PyObject *call_##name(State *self, PyObject *const *args, Py_ssize_t count, PyObject *named) { \
        static PyObject *text; \
        if (!text && !(text = PyUnicode_InternFromString(#name))) return NULL; \
        return call(self, text, f, args, count, named); \
    }
#define ENTRY(name, f) \
    {#name, (void *)call_##name, METH_FASTCALL | METH_KEYWORDS, #name "($self, /, *args, **named)\n--\n\n"},

EACH_METHOD(FUNCTION)
static PyMethodDef methods[] = {EACH_METHOD(ENTRY){0}};

static PyObject *recorded(PyObject *Py_UNUSED(module), PyObject *args) {
    const char *name;
    PyObject *given;
    if (!PyArg_ParseTuple(args, "sO!", &name, &PyDict_Type, &given)) return NULL;
    Py_XSETREF(names, Py_NewRef(given));
    plain_threads = is_built_in("get_ident"); /* gevent puts its own there */
    for (PyMethodDef *method = methods; method->ml_name; method++)
        if (strcmp(method->ml_name, name) == 0) return PyDescr_NewMethod(&StateType, method);
    return PyErr_Format(PyExc_ValueError, "%s is not recorded", name);
}

static PyMethodDef functions[] = {
    {"next_number", next_number, METH_NOARGS, NULL},
    {"put", put, METH_O, NULL},
    {"recorded", recorded, METH_VARARGS, NULL},
    {"write_to", write_to, METH_O, NULL},
    {0},
};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_calls", .m_size = -1, .m_methods = functions};

PyMODINIT_FUNC PyInit__calls(void) {
    PyObject *module = PyModule_Create(&definition);
    if (module && PyModule_AddType(module, &StateType) < 0) Py_CLEAR(module);
    return module;
}
