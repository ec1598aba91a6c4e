// Prints the Go types of the kinds that the simulator serves: those into which the real server decodes objects.
//
//	cd tests/control-plane/go && go run ./types > ../../../host/sim/src/go_types/kubernetes.txt
package main

import (
	"fmt"
	"reflect"
	"sort"
	"strings"

	apps "k8s.io/api/apps/v1"
	scaling "k8s.io/api/autoscaling/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	scheduling "k8s.io/api/scheduling/v1"
	storage "k8s.io/api/storage/v1"
	extensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

var kinds = []any{
	apps.ControllerRevision{}, apps.DaemonSet{}, apps.Deployment{}, apps.ReplicaSet{}, apps.StatefulSet{},
	autoscaling.HorizontalPodAutoscaler{}, scaling.Scale{}, batch.CronJob{}, batch.Job{}, coordination.Lease{},
	core.Binding{}, core.ConfigMap{}, core.Endpoints{}, core.Event{}, core.LimitRange{}, core.Namespace{}, core.Node{},
	core.PersistentVolume{}, core.PersistentVolumeClaim{}, core.Pod{}, core.PodTemplate{}, core.ReplicationController{},
	core.ResourceQuota{}, core.Secret{}, core.Service{}, core.ServiceAccount{}, discovery.EndpointSlice{},
	extensions.CustomResourceDefinition{}, meta.DeleteOptions{}, meta.PartialObjectMetadata{}, meta.Status{},
	networking.Ingress{}, networking.IngressClass{},
	networking.NetworkPolicy{}, policy.Eviction{}, policy.PodDisruptionBudget{}, rbac.ClusterRole{},
	rbac.ClusterRoleBinding{}, rbac.Role{}, rbac.RoleBinding{}, scheduling.PriorityClass{}, storage.StorageClass{},
}

// The definition of each type by its name.
var lines = map[string]string{}

// Returns the Go name of a type. Its component types are printed on separate lines.
func name(of reflect.Type) string {
	switch {
	// core/v1 has a type of this name too, with other numbers.
	case of == reflect.TypeFor[discovery.EndpointPort]():
		define("discovery.EndpointPort", of)
		return "discovery.EndpointPort"
	case of.PkgPath() != "":
		define(of.String(), of)
	case of.Kind() == reflect.Pointer:
		return "*" + name(of.Elem())
	case of.Kind() == reflect.Slice:
		return "[]" + name(of.Elem())
	case of.Kind() == reflect.Map:
		return "map[" + of.Key().String() + "]" + name(of.Elem())
	}
	return of.String()
}

func define(text string, of reflect.Type) {
	if _, known := lines[text]; known {
		return
	}
	lines[text] = ""
	_, decodesItself := reflect.New(of).Interface().(interface{ UnmarshalJSON([]byte) error })
	switch {
	case decodesItself:
		lines[text] = "itself"
	case of.Kind() == reflect.Struct:
		lines[text] = strings.Join(fields(of), " ")
	case of.Kind() == reflect.Slice:
		lines[text] = "= []" + name(of.Elem())
	case of.Kind() == reflect.Map:
		lines[text] = "= map[string]" + name(of.Elem())
	default:
		lines[text] = "= " + of.Kind().String()
	}
}

// Type, number in protobuf messages, and JSON name of each field. An embedded struct is a message without a name; in JSON
// its fields are the type's own, and have no number.
func fields(of reflect.Type) (all []string) {
	for i := range of.NumField() {
		field := of.Field(i)
		json := strings.Split(field.Tag.Get("json"), ",")[0]
		parts := strings.Split(field.Tag.Get("protobuf"), ",")
		if json == "-" || field.Type == reflect.TypeFor[meta.TypeMeta]() {
			continue
		}
		number := "0"
		if len(parts) > 1 {
			number = parts[1]
		}
		all = append(all, name(field.Type)+","+number+","+json)
		if field.Anonymous && json == "" {
			for _, inner := range fields(field.Type) {
				parts := strings.Split(inner, ",")
				all = append(all, parts[0]+",0,"+parts[2])
			}
		}
	}
	return all
}

func main() {
	for _, kind := range kinds {
		name(reflect.TypeOf(kind))
	}
	var texts []string
	for text := range lines {
		texts = append(texts, text)
	}
	sort.Strings(texts)
	for _, text := range texts {
		fmt.Println(text, lines[text])
	}
}
